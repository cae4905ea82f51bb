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

// TestImageForRaspberryPi5 boots the image with the newer kernel on QEMU's virt machine, because QEMU does not emulate
// a Raspberry Pi 5.
func TestImageForRaspberryPi5(t *testing.T) {
	figures := report(t, "the Raspberry Pi 5 image boots through its boot loader, becomes active, and rejects an upgrade to the image for other boards")

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	c := newNodes(ctx, t, "build/image-pi5", lab.Options{Nodes: 1, Loader: lab.Loader})
	node := testNode{t: t, c: c, m: c.Machines[0]}

	begin := time.Now()
	require.NoError(t, c.PowerOn(ctx, node.m))
	node.awaitUpgradable(ctx)

	figures["first_boot_to_healthy_s"] = seconds(begin)

	started, err := node.m.Console().Run(ctx, "cat /proc/cmdline")
	require.NoError(t, err)
	require.Equal(t, slots.BootInfo{Slot: "a", Loader: true, Board: "pi5"}, slots.ParseBootInfo(started))

	_, err = node.upgrade(ctx, "build/image/antler.img")
	require.Equal(t, "UPGRADE_REFUSED", lab.ErrorReason(err), "%v", err)
}
