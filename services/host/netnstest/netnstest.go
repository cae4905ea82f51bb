// Package netnstest runs tests in their own network namespaces.
package netnstest

import (
	"os"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// Enter locks the test's goroutine to its thread and moves the thread into a new, empty network namespace until the
// test ends. Other goroutines stay in the original namespace. Enter may be called repeatedly to create several
// namespaces. It skips the test without root.
func Enter(t *testing.T) netns.NsHandle {
	t.Helper()

	if os.Getuid() != 0 {
		t.Skip("needs root for network namespaces")
	}

	runtime.LockOSThread()

	previous, err := netns.Get()
	require.NoError(t, err)

	t.Cleanup(func() {
		// If the thread cannot return, it must not be reused. It stays locked and exits with the goroutine.
		if netns.Set(previous) == nil {
			runtime.UnlockOSThread()
		}

		_ = previous.Close()
	})

	created, err := netns.New()
	require.NoError(t, err)
	t.Cleanup(func() { _ = created.Close() })

	return created
}

// EnterWithLoopback is like Enter, and brings up the loopback interface.
func EnterWithLoopback(t *testing.T) {
	t.Helper()

	Enter(t)

	lo, err := netlink.LinkByName("lo")
	require.NoError(t, err)
	require.NoError(t, netlink.LinkSetUp(lo))
}
