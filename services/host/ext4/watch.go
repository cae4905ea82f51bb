package ext4

import (
	"context"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Watch returns a channel that receives a value as soon as the kernel finds an error on the file system containing
// path. The watch stops when ctx is done. It requires CAP_SYS_ADMIN and Linux 5.16.
func Watch(ctx context.Context, path string) (<-chan struct{}, error) {
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_NOTIF|unix.FAN_REPORT_FID|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK, unix.O_RDONLY)
	if err != nil {
		return nil, fmt.Errorf("watch the file system of %s: %w", path, err)
	}

	fanotify := os.NewFile(uintptr(fd), "fanotify")

	err = unix.FanotifyMark(fd, unix.FAN_MARK_ADD|unix.FAN_MARK_FILESYSTEM, unix.FAN_FS_ERROR, unix.AT_FDCWD, path)
	if err != nil {
		_ = fanotify.Close()

		return nil, fmt.Errorf("watch the file system of %s for errors: %w", path, err)
	}

	// Notifications carry no data, so they can be coalesced.
	failed := make(chan struct{}, 1)
	stop := context.AfterFunc(ctx, func() { _ = fanotify.Close() })

	go func() {
		defer stop()

		// Only FAN_FS_ERROR is subscribed, so the event does not need to be parsed.
		event := make([]byte, 4096)

		for {
			_, err := fanotify.Read(event)
			if err != nil {
				return
			}

			select {
			case failed <- struct{}{}:
			default:
			}
		}
	}()

	return failed, nil
}
