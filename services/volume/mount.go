package volume

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// MooseFS's own tools recognize the root of a mount by a virtual file that only mfsmount provides, with this inode
// number and one of the sizes that VerifyMooseFS checks (open_master_conn in mfsclient/tools_common.c).
const (
	masterInfo      = ".masterinfo"
	masterInfoInode = 0x7FFFFFFF
	// fuseMagic is the statfs(2) type of a FUSE file system (linux/magic.h).
	fuseMagic = 0x65735546
)

// VerifyMooseFS returns ErrUnavailable unless root is the root directory of a MooseFS mount whose master responds.
func VerifyMooseFS(root *os.File) error {
	var fs unix.Statfs_t

	// mfsmount forwards statfs to the master, so this also checks that the master responds.
	if err := ignoringEINTR(func() error { return unix.Fstatfs(int(root.Fd()), &fs) }); err != nil {
		return failf(ErrUnavailable, "MooseFS at %s is not responding: %w", root.Name(), err)
	}

	if fs.Type != fuseMagic {
		return failf(ErrUnavailable, "MooseFS is not mounted at %s", root.Name())
	}

	var st unix.Stat_t

	err := ignoringEINTR(func() error { return unix.Fstatat(int(root.Fd()), masterInfo, &st, unix.AT_SYMLINK_NOFOLLOW) })
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return failf(ErrUnavailable, "MooseFS at %s is not responding: %w", root.Name(), err)
	}

	if err != nil || st.Ino != masterInfoInode || st.Size != 10 && st.Size != 14 && st.Size != 22 {
		return failf(ErrUnavailable, "the file system mounted at %s is not a MooseFS root", root.Name())
	}

	return nil
}

func ignoringEINTR(f func() error) error {
	for {
		if err := f(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
