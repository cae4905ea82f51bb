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

// upgradeAllTime is for three nodes, each of which boots twice as slowly as one alone.
const upgradeAllTime = 40 * time.Minute

// TestUpgradeOfAllNodes is the command that a person gives, and volumes are made all the
// while.
func TestUpgradeOfAllNodes(t *testing.T) {
	figures := report(t, "one command brings three nodes to the next version, with the service up and nothing lost")

	ctx, cancel := context.WithTimeout(context.Background(), upgradeAllTime)
	defer cancel()

	c := newNodes(ctx, t, "build/image", lab.Options{Nodes: 3, Loader: lab.Loader})

	booted, err := c.Boot(ctx)
	require.NoError(t, err)

	made := c.StartVolumeWorkload(ctx, "w")
	require.NoError(t, made.AwaitMore(ctx, 3))

	begin := time.Now()

	// Its progress is for whoever watches.
	upgrade := c.CLI(antlerctl).Command(ctx, "upgrade", root+nextImage)
	upgrade.Stdout, upgrade.Stderr = os.Stdout, os.Stdout
	require.NoError(t, upgrade.Run())

	figures["upgrade_s"] = seconds(begin)

	require.NoError(t, made.AwaitMore(ctx, 3))

	acknowledged, longest := made.Stop()
	figures["acknowledged"], figures["longest_wait_s"] = len(acknowledged), longest.Round(100*time.Millisecond).Seconds()

	require.NoError(t, c.AwaitHealthy(ctx))

	for _, m := range c.Machines {
		system := upgraded{t: t, c: c, m: m}.system(ctx)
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
