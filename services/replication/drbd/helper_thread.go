package drbd

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// helperThread is the name of the DRBD 8.4 kernel thread that waits for the fence-peer handler after the peer is lost
// (conn_try_outdate_peer_async in drbd_nl.c). It applies the handler's exit code to the connection. If the resource
// has been taken down meanwhile, the kernel crashes (Linux 6.12: oops in conn_highest_role).
const helperThread = "drbd_async_h"

// HelperThreads finds the kernel threads that wait for the fence-peer handler.
type HelperThreads struct {
	// Proc is /proc, except in tests.
	Proc string
}

// Running reports whether such a thread exists.
func (h HelperThreads) Running() (bool, error) {
	names, err := filepath.Glob(filepath.Join(h.Proc, "[0-9]*", "comm"))
	if err != nil {
		return false, err
	}

	if len(names) == 0 {
		return false, fmt.Errorf("find DRBD's helper threads: no processes in %s", h.Proc)
	}

	for _, name := range names {
		comm, err := os.ReadFile(name)
		// Skip a process that has exited since the listing.
		if err != nil {
			if errors.Is(err, fs.ErrPermission) {
				return false, fmt.Errorf("find DRBD's helper threads: %w", err)
			}

			continue
		}

		if bytes.Equal(bytes.TrimSpace(comm), []byte(helperThread)) {
			return true, nil
		}
	}

	return false, nil
}
