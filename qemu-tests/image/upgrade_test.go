//go:build vm

package image

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/image/layout"
	"antler/image/slots"
	"antler/qemu-tests/lab"
)

// nextImage is the version to upgrade to.
const nextImage = "build/next/image/antler.img"

// antlerctl is the host's binary.
const antlerctl = root + "build/bin/antlerctl"

// shortTrial is the trial timeout of the image that never becomes healthy.
const shortTrial = "20s"

// upgradeTimeout limits all of TestUpgrade, which boots its node many times.
const upgradeTimeout = 40 * time.Minute

// TestUpgrade runs six upgrades on one node. Three are interrupted by a power cut, one panics because its kernel finds
// no init, one boots but cannot start its replica, and one succeeds.
func TestUpgrade(t *testing.T) {
	figures := report(t, "the node keeps its old system after a power cut during an upgrade or its trial boot, a kernel panic, or a system that never becomes healthy; a good upgrade is committed")

	ctx, cancel := context.WithTimeout(context.Background(), upgradeTimeout)
	defer cancel()

	c, m := newNode(ctx, t, lab.Loader)
	node := testNode{t: t, c: c, m: m}

	begin := time.Now()
	require.NoError(t, c.PowerOn(ctx, m))
	node.awaitUpgradable(ctx)

	figures["first_boot_to_healthy_s"] = seconds(begin)

	before := node.system(ctx)
	require.Equal(t, layout.SlotA, before.GetSlot())

	for _, cut := range []func(context.Context){node.cutWhileRootIsWritten, node.cutWhileKernelIsWritten, node.cutOnTrial} {
		cut(ctx)

		begin = time.Now()
		require.NoError(t, c.PowerOn(ctx, m))
		node.awaitUpgradable(ctx)

		figures["boot_to_healthy_s"] = seconds(begin)

		require.Equal(t, before.GetRoot(), node.system(ctx).GetRoot(), "the node must still run the old system")
	}

	for _, bad := range []struct {
		image, figure string
		// timedOut is whether the new system ran until its trial timed out, and recorded that outcome.
		timedOut bool
	}{
		{panickingImage(ctx, t), "bad_upgrade_to_back_s", false},
		{unhealthyImage(ctx, t), "unhealthy_upgrade_to_back_s", true},
	} {
		bootID := node.system(ctx).GetBootId()

		begin = time.Now()
		_, err := node.upgrade(ctx, bad.image)
		require.Error(t, err)

		figures[bad.figure] = seconds(begin)

		back := node.system(ctx)
		require.NotEqual(t, bootID, back.GetBootId(), "the node must have booted the new system: %v", err)
		require.Equal(t, layout.SlotA, back.GetSlot())
		require.Equal(t, before.GetVersion(), back.GetVersion())
		require.NotEmpty(t, back.GetLastUpgrade())
		require.Equal(t, bad.timedOut, strings.Contains(back.GetLastUpgrade(), shortTrial), back.GetLastUpgrade())

		require.NoError(t, m.MountAgent(ctx))
		node.awaitUpgradable(ctx)
	}

	begin = time.Now()
	result, err := node.upgrade(ctx, nextImage)
	require.NoError(t, err)
	require.Equal(t, lab.UpgradeResult{Node: m.Name, Version: before.GetVersion() + "-next", Slot: layout.SlotB, Changed: true}, result)

	figures["upgrade_s"] = seconds(begin)

	after := node.system(ctx)
	require.NotEqual(t, before.GetRoot(), after.GetRoot())

	m.PowerCut()

	state, err := m.ReadBoot(ctx, slots.StateFile)
	require.NoError(t, err)
	require.Equal(t, slots.State{Slot: layout.SlotB}, slots.ParseState([]byte(state)), "the new slot must stay selected after a power cut that follows the commit")
}

// testNode is the node under test.
type testNode struct {
	t *testing.T
	c *lab.Cluster
	m *lab.Machine
}

// awaitUpgradable waits until the node is active and would accept an upgrade.
func (u testNode) awaitUpgradable(ctx context.Context) {
	u.t.Helper()

	_, err := u.c.AwaitServing(ctx, "")
	require.NoError(u.t, err)
	require.NoError(u.t, u.c.AwaitUpgradable(ctx, u.m.Name))
}

func (u testNode) system(ctx context.Context) *antlerv1.GetSystemResponse {
	u.t.Helper()

	system, err := u.c.System(ctx, u.m)
	require.NoError(u.t, err)

	return system
}

// upgrade runs `antlerctl node upgrade` with the image, whose path is absolute or relative to the source tree.
func (u testNode) upgrade(ctx context.Context, image string) (lab.UpgradeResult, error) {
	u.c.Logf("upgrading to %s", image)

	if !filepath.IsAbs(image) {
		image = root + image
	}

	var result lab.UpgradeResult

	err := u.c.CLI(antlerctl).RunJSON(ctx, &result, "node", "upgrade", image, "-n", u.m.Name)
	u.c.Logf("result: %+v, error: %v", result, err)

	return result, err
}

func (u testNode) cutWhileRootIsWritten(ctx context.Context) {
	u.cutOnce(ctx, func(line string) bool { return percent(line, "writing") >= 30 })
}

// cutWhileKernelIsWritten cuts the power one second after the root has been verified. The kernel and the initrd are
// written next, which takes several seconds.
func (u testNode) cutWhileKernelIsWritten(ctx context.Context) {
	u.cutOnce(ctx, func(line string) bool {
		if percent(line, "verifying") != 100 {
			return false
		}

		time.Sleep(time.Second)

		return true
	})
}

// cutOnTrial cuts the power as soon as the trial boot is scheduled. It checks that the next boot is the trial, and
// cuts the power again during it.
func (u testNode) cutOnTrial(ctx context.Context) {
	u.t.Helper()

	u.cutOnce(ctx, func(line string) bool {
		if percent(line, "verifying") != 100 {
			return false
		}

		for ctx.Err() == nil {
			// The read may fail, because the node is writing to the partition.
			state, err := u.m.ReadBoot(ctx, slots.StateFile)
			if err == nil && slots.ParseState([]byte(state)).Try != "" {
				break
			}

			time.Sleep(100 * time.Millisecond)
		}

		return true
	})

	require.NoError(u.t, u.c.PowerOn(ctx, u.m))

	cmdline, err := u.m.Console().Run(ctx, "cat /proc/cmdline")
	require.NoError(u.t, err)
	require.Equal(u.t, slots.BootInfo{Slot: layout.SlotB, Loader: true, Trial: true}, slots.ParseBootInfo(cmdline))

	u.c.PowerCut(u.m)
}

// cutOnce starts an upgrade, and cuts the power when due returns true for a progress line. A line is complete only
// when the next one starts.
func (u testNode) cutOnce(ctx context.Context, due func(line string) bool) {
	u.t.Helper()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	cmd := u.c.CLI(antlerctl).Command(ctx, "node", "upgrade", root+nextImage, "-n", u.m.Name)
	output, err := cmd.StderrPipe()
	require.NoError(u.t, err)
	require.NoError(u.t, cmd.Start())

	defer func() {
		cancel()

		_ = cmd.Wait()
	}()

	progress := bufio.NewReader(output)

	for {
		line, err := progress.ReadString('\r')
		require.False(u.t, errors.Is(err, io.EOF), "the upgrade exited before the power cut: %s", line)
		require.NoError(u.t, err)

		if due(line) {
			u.c.PowerCut(u.m)

			return
		}
	}
}

// percent returns the step's percentage from a progress line, or 0 if the line is about another step.
func percent(line, step string) (done int) {
	_, _ = fmt.Sscanf(line, step+" %d %%", &done)

	return done
}

// panickingImage returns an image whose initrd the kernel cannot unpack.
func panickingImage(ctx context.Context, t *testing.T) string {
	t.Helper()

	path, err := filepath.Abs(filepath.Join(t.TempDir(), "bad.img"))
	require.NoError(t, err)
	run(t, "cp", "--sparse=always", nextImage, path)
	writeBoot(ctx, t, path, layout.SlotA+"/"+slots.Initrd, []byte("this is no initrd"))

	return path
}

// unhealthyImage returns an image that cannot load DRBD and has a short trial timeout.
func unhealthyImage(ctx context.Context, t *testing.T) string {
	t.Helper()

	path := filepath.Join(t.TempDir(), "unhealthy.img")
	require.NoError(t, lab.CopyImage(ctx, root+nextImage, path, "module_blacklist=drbd "+slots.TrialTimeArgument+shortTrial))

	return path
}
