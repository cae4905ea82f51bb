//go:build vm

package image

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/image/layout"
	"antler/qemu-tests/lab"
)

// upgradeAllTimeout allows for three nodes, each of which boots half as fast as a single node.
const upgradeAllTimeout = 40 * time.Minute

// TestUpgradeOfAllNodes runs `antlerctl upgrade` as an operator would, while a workload creates volumes.
func TestUpgradeOfAllNodes(t *testing.T) {
	figures := report(t, "one command upgrades three nodes, without an outage or data loss")

	ctx, cancel := context.WithTimeout(context.Background(), upgradeAllTimeout)
	defer cancel()

	c := newNodes(ctx, t, "build/image", lab.Options{Nodes: 3, Loader: lab.Loader})

	booted, err := c.Boot(ctx)
	require.NoError(t, err)

	workload := c.StartVolumeWorkload(ctx, "w")
	require.NoError(t, workload.AwaitMore(ctx, 3))

	begin := time.Now()

	// Show the progress in the test's output.
	upgrade := c.CLI(antlerctl).Command(ctx, "upgrade", root+nextImage)
	upgrade.Stdout, upgrade.Stderr = os.Stdout, os.Stdout
	require.NoError(t, upgrade.Run())

	figures["upgrade_s"] = seconds(begin)

	require.NoError(t, workload.AwaitMore(ctx, 3))

	acknowledged, longest := workload.Stop()
	figures["acknowledged"], figures["longest_wait_s"] = len(acknowledged), longest.Round(100*time.Millisecond).Seconds()

	require.NoError(t, c.AwaitHealthy(ctx))

	for _, m := range c.Machines {
		system := testNode{t: t, c: c, m: m}.system(ctx)
		require.Equal(t, layout.SlotB, system.GetSlot(), m.Name)
		require.Regexp(t, "-next$", system.GetVersion(), m.Name)
	}

	serving, err := booted.AwaitServing(ctx, "")
	require.NoError(t, err)

	lost, err := c.MissingVolumes(ctx, serving, acknowledged)
	require.NoError(t, err)

	figures["lost"] = len(lost)
	require.Empty(t, lost)
}
