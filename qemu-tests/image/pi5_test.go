//go:build vm

package image

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/image/slots"
	"antler/qemu-tests/lab"
)

// TestImageForRaspberryPi5 starts the image with the other kernel in QEMU's own machine: there is
// no emulated Raspberry Pi 5.
func TestImageForRaspberryPi5(t *testing.T) {
	figures := report(t, "the image for a Raspberry Pi 5 is started by its boot loader and serves, and takes no upgrade to the one for other boards")

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	c := newNodes(ctx, t, "build/image-pi5", lab.Options{Nodes: 1, Loader: lab.Loader})
	node := upgraded{t: t, c: c, m: c.Machines[0]}

	begin := time.Now()
	require.NoError(t, c.PowerOn(ctx, node.m))
	node.healthy(ctx)

	figures["first_boot_to_healthy_s"] = seconds(begin)

	started, err := node.m.Console().Run(ctx, "cat /proc/cmdline")
	require.NoError(t, err)
	require.Equal(t, slots.BootInfo{Slot: "a", Loader: true, Board: "pi5"}, slots.ParseBootInfo(started))

	_, err = node.upgrade(ctx, "build/image/antler.img")
	require.Equal(t, "UPGRADE_REFUSED", lab.ErrorReason(err), "%v", err)
}
