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

// upgradeTime is for all of TestUpgrade, which starts its node many times.
const upgradeTime = 40 * time.Minute

// TestUpgrade is one node's life with upgrades: three that lose their power halfway, one whose
// kernel finds no first program and panics, one that starts and gets no replica, and one that
// works.
func TestUpgrade(t *testing.T) {
	figures := report(t, "a power cut during an upgrade or its trial, a system that panics and one that is never healthy leave the node with what it had; a good one stays")

	ctx, cancel := context.WithTimeout(context.Background(), upgradeTime)
	defer cancel()

	c, m := newNode(ctx, t, lab.Loader)
	node := upgraded{t: t, c: c, m: m}

	begin := time.Now()
	require.NoError(t, c.PowerOn(ctx, m))
	node.healthy(ctx)

	figures["first_boot_to_healthy_s"] = seconds(begin)

	before := node.system(ctx)
	require.Equal(t, layout.SlotA, before.GetSlot())

	for _, cut := range []func(context.Context){node.cutWhileRootIsWritten, node.cutWhileKernelIsWritten, node.cutOnTrial} {
		cut(ctx)

		begin = time.Now()
		require.NoError(t, c.PowerOn(ctx, m))
		node.healthy(ctx)

		figures["boot_to_healthy_s"] = seconds(begin)

		require.Equal(t, before.GetRoot(), node.system(ctx).GetRoot(), "it has what it had")
	}

	for _, bad := range []struct {
		image, figure string
		// timedOut is whether the new system ran until its trial timed out, and recorded that outcome.
		timedOut bool
	}{
		{panicking(ctx, t), "bad_upgrade_to_back_s", false},
		{unhealthy(ctx, t), "unhealthy_upgrade_to_back_s", true},
	} {
		bootID := node.system(ctx).GetBootId()

		begin = time.Now()
		_, err := node.upgrade(ctx, bad.image)
		require.Error(t, err)

		figures[bad.figure] = seconds(begin)

		back := node.system(ctx)
		require.NotEqual(t, bootID, back.GetBootId(), "the node has tried the new system: %v", err)
		require.Equal(t, layout.SlotA, back.GetSlot())
		require.Equal(t, before.GetVersion(), back.GetVersion())
		require.NotEmpty(t, back.GetLastUpgrade())
		require.Equal(t, bad.timedOut, strings.Contains(back.GetLastUpgrade(), shortTrial), back.GetLastUpgrade())

		require.NoError(t, m.MountAgent(ctx))
		node.healthy(ctx)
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
	require.Equal(t, slots.State{Slot: layout.SlotB}, slots.ParseState([]byte(state)), "a power cut after it was committed starts the new one")
}

// upgraded is the node of the test.
type upgraded struct {
	t *testing.T
	c *lab.Cluster
	m *lab.Machine
}

// healthy waits until the node would be upgraded.
func (u upgraded) healthy(ctx context.Context) {
	u.t.Helper()

	_, err := u.c.AwaitServing(ctx, "")
	require.NoError(u.t, err)
	require.NoError(u.t, u.c.AwaitUpgradable(ctx, u.m.Name))
}

func (u upgraded) system(ctx context.Context) *antlerv1.GetSystemResponse {
	u.t.Helper()

	system, err := u.c.System(ctx, u.m)
	require.NoError(u.t, err)

	return system
}

// upgrade runs `antlerctl node upgrade` with the image, whose path is absolute or relative to the source tree.
func (u upgraded) upgrade(ctx context.Context, image string) (lab.UpgradeResult, error) {
	u.c.Logf("upgrading to %s", image)

	if !filepath.IsAbs(image) {
		image = root + image
	}

	var result lab.UpgradeResult

	err := u.c.CLI(antlerctl).RunJSON(ctx, &result, "node", "upgrade", image, "-n", u.m.Name)
	u.c.Logf("result: %+v, error: %v", result, err)

	return result, err
}

func (u upgraded) cutWhileRootIsWritten(ctx context.Context) {
	u.cutOnce(ctx, func(line string) bool { return percent(line, "writing") >= 30 })
}

// cutWhileKernelIsWritten: it and the initrd come after the root was read back, and take
// seconds.
func (u upgraded) cutWhileKernelIsWritten(ctx context.Context) {
	u.cutOnce(ctx, func(line string) bool {
		if percent(line, "verifying") != 100 {
			return false
		}

		time.Sleep(time.Second)

		return true
	})
}

// cutOnTrial pulls the plug as soon as the new system is to be tried, which it is then, and
// again while it is.
func (u upgraded) cutOnTrial(ctx context.Context) {
	u.t.Helper()

	u.cutOnce(ctx, func(line string) bool {
		if percent(line, "verifying") != 100 {
			return false
		}

		for ctx.Err() == nil {
			// The node writes to that partition meanwhile, so that a look may fail.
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

// cutOnce begins an upgrade, and pulls the plug when a line of its progress says that it is
// time to. A line is read when the next one comes.
func (u upgraded) cutOnce(ctx context.Context, due func(line string) bool) {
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
		require.False(u.t, errors.Is(err, io.EOF), "it ended before its power was cut: %s", line)
		require.NoError(u.t, err)

		if due(line) {
			u.c.PowerCut(u.m)

			return
		}
	}
}

// percent is how far a step is, by a line of progress; 0 by one of another step.
func percent(line, step string) (done int) {
	_, _ = fmt.Sscanf(line, step+" %d %%", &done)

	return done
}

// panicking is an image whose initrd the kernel can't unpack.
func panicking(ctx context.Context, t *testing.T) string {
	t.Helper()

	path, err := filepath.Abs(filepath.Join(t.TempDir(), "bad.img"))
	require.NoError(t, err)
	run(t, "cp", "--sparse=always", nextImage, path)
	writeBoot(ctx, t, path, layout.SlotA+"/"+slots.Initrd, []byte("this is no initrd"))

	return path
}

// unhealthy is an image whose kernel takes no DRBD, and that is given up soon.
func unhealthy(ctx context.Context, t *testing.T) string {
	t.Helper()

	path := filepath.Join(t.TempDir(), "unhealthy.img")
	require.NoError(t, lab.CopyImage(ctx, root+nextImage, path, "module_blacklist=drbd "+slots.TrialTimeArgument+shortTrial))

	return path
}
