//go:build vm

package talos

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
	"antler/services/platform/talos"
)

// TestANodeRunsTheService boots the machines from blank disks, each configured by
// what `antlerctl gen config --talos` writes.
func TestANodeRunsTheService(t *testing.T) {
	ctx, c, figures := begin(t, "Talos starts antlerd from the extension, and says that it runs")
	begun := time.Now()

	require.NoError(t, c.PowerOn(ctx, c.Machines...))

	figures["antlerd_runs_s"] = seconds(begun)

	for _, m := range c.Machines {
		_, err := m.Console().Wait(ctx, 0, says("service[ext-antler](Running)"))
		require.NoError(t, err, "on %s", m.Name)
	}
}

// says matches the lines of a console with the text.
func says(text string) func(string) bool {
	return func(line string) bool { return strings.Contains(line, text) }
}

func TestANodeServes(t *testing.T) {
	ctx, c, figures := begin(t, "Talos nodes become a cluster that serves, and make a volume")
	begun := time.Now()

	serving, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	figures["serving_s"] = seconds(begun)

	require.NoError(t, c.AwaitHealthy(ctx))

	figures["healthy_s"] = seconds(begun)

	_, err = c.CreateVolume(ctx, serving, "first", 1<<30)
	require.NoError(t, err)

	suite.volumes = append(suite.volumes, "first")
}

// TestTheFloatingAddressIsNotTheNodes: it is the lowest that the serving node has, which is what
// Talos takes where it isn't told otherwise.
func TestTheFloatingAddressIsNotTheNodes(t *testing.T) {
	ctx, c, _ := begin(t, "the serving node has its own address in Kubernetes and in etcd, and not the floating one")

	serving, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	own := "10.77.0.1" + strings.TrimPrefix(serving.Name, "n")

	for _, kind := range []string{"nodeips", "etcdspecs"} {
		has := talosctl(ctx, t, serving, "get", kind, "-o", "yaml")
		require.Contains(t, has, own, kind)
		require.NotContains(t, has, lab.FloatingAddress, kind)
	}
}

// TestTheFenceHandlerRunsOnTheImmutableRoot: with the other replica gone, DRBD
// completes no write until the kernel has executed the handler and it has said that the
// quorum knows. So a volume that is made is the proof; the kernel names the program.
//
// The other node boots without a configuration afterwards, and is given one then.
func TestTheFenceHandlerRunsOnTheImmutableRoot(t *testing.T) {
	ctx, c, _ := begin(t, "the kernel executes the fence handler on the immutable root, and writes go on; a node without a configuration says so, and takes the first it is given")

	serving, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	other := c.Machine(map[string]string{"n1": "n2", "n2": "n1"}[serving.Name])

	unconfigure(ctx, t, other)

	from := serving.Console().Len()
	c.PowerCut(other)

	_, err = c.CreateVolume(ctx, serving, "second", 1<<30)
	require.NoError(t, err)

	suite.volumes = append(suite.volumes, "second")

	_, err = serving.Console().Wait(ctx, from, says("helper command: "+talos.Helper+" fence-peer meta exit code 4"))
	require.NoError(t, err)

	from = other.Console().Len()

	require.NoError(t, other.PowerOn())

	for _, line := range []string{unconfigured, "service[ext-antler](Finished)"} {
		_, err = other.Console().Wait(ctx, from, says(line))
		require.NoError(t, err)
	}

	patch, err := c.RenewTalos(other)
	require.NoError(t, err)
	reconfigured(ctx, t, other, "patch", "mc", "--patch", "@"+patch)
	require.NoError(t, c.AwaitSettled(ctx))
}

func TestAPowerCutOfTheServingNodeLosesNothing(t *testing.T) {
	ctx, c, figures := begin(t, "the serving node's power is cut: the other replica serves, with every acknowledged volume, and the node comes back")

	serving, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	made := c.StartVolumeWorkload(ctx, "w1")

	require.NoError(t, made.AwaitMore(ctx, 5))

	cut := c.PowerCut(serving)
	next, err := c.AwaitServing(ctx, serving.Name)
	require.NoError(t, err)

	figures["serving_again_s"] = seconds(cut)

	require.NoError(t, made.AwaitMore(ctx, 5))

	acknowledged, longest := made.Stop()
	figures["acknowledged"], figures["longest_gap_s"] = len(acknowledged), longest.Round(100*time.Millisecond).Seconds()
	lost, err := c.MissingVolumes(ctx, next, append(acknowledged, suite.volumes...))
	require.NoError(t, err)

	figures["lost"] = len(lost)
	require.Empty(t, lost)

	begun := time.Now()

	require.NoError(t, c.PowerOn(ctx, serving))

	figures["second_boot_s"] = seconds(begun)

	require.NoError(t, c.AwaitSettled(ctx))

	figures["healed_s"] = seconds(begun)
}

func TestANodeIsShownByTalosctl(t *testing.T) {
	ctx, c, _ := begin(t, "talosctl shows the extension and what it is made of, its service and its log, and DRBD among the modules")

	for _, m := range c.Machines {
		require.Regexp(t, `(?m)ext-antler +Running`, talosctl(ctx, t, m, "services"), "on %s", m.Name)
		require.Contains(t, talosctl(ctx, t, m, "get", "extensions"), "antler")
		require.Contains(t, talosctl(ctx, t, m, "get", "sbom"), "moosefs-master")
		require.Contains(t, talosctl(ctx, t, m, "logs", "ext-antler"), "node.started")
	}

	require.Regexp(t, `(?m) drbd +`, talosctl(ctx, t, c.Machines[0], "get", "loadedkernelmodules"))
}

// TestAChangedConfigurationRestartsAntlerdAlone: the master, its clients and its
// acknowledgements don't notice.
func TestAChangedConfigurationRestartsAntlerdAlone(t *testing.T) {
	ctx, c, figures := begin(t, "talosctl patch mc restarts antlerd on the serving node, and the master goes on; so does apply-config on another one")

	serving, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	before := masterOf(ctx, t, c, serving)
	made := c.StartVolumeWorkload(ctx, "w2")

	require.NoError(t, made.AwaitMore(ctx, 3))

	patch, err := c.RenewTalos(serving)
	require.NoError(t, err)

	figures["restarted_s"] = reconfigured(ctx, t, serving, "patch", "mc", "--patch", "@"+patch)

	other := c.Machine(c.Others(serving)[0])
	patch, err = c.RenewTalos(other)
	require.NoError(t, err)

	figures["applied_s"] = reconfigured(ctx, t, other, "apply-config", "--mode", "no-reboot",
		"--file", c.ConfigFile(other.Name+".talos"), "--config-patch", "@"+patch)

	require.NoError(t, made.AwaitMore(ctx, 3))

	acknowledged, longest := made.Stop()
	figures["acknowledged"], figures["longest_gap_s"] = len(acknowledged), longest.Round(100*time.Millisecond).Seconds()

	require.NoError(t, c.AwaitSettled(ctx))

	after, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)
	require.Equal(t, serving.Name, after.Name, "nobody took over")
	require.Equal(t, before, masterOf(ctx, t, c, serving), "the same process serves")

	lost, err := c.MissingVolumes(ctx, serving, acknowledged)
	require.NoError(t, err)
	require.Empty(t, lost)
}

// refusedQuiet is for how long nothing may happen after a configuration was refused: a service
// that ends because of it is started again after some 15 s.
const refusedQuiet = 20 * time.Second

func TestARefusedConfigurationChangesNothing(t *testing.T) {
	ctx, c, _ := begin(t, "another node's configuration is refused on the serving node with the reason, antlerd and the master go on, and the right one is taken")

	serving, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	before := masterOf(ctx, t, c, serving)
	right, err := c.RenewTalos(serving)
	require.NoError(t, err)

	other := c.Others(serving)[0]
	from := serving.Console().Len()

	talosctl(ctx, t, serving, "patch", "mc", "--patch", "@"+c.ConfigFile(other+".talos-service"))

	// The error starts with the path of the rejected key.
	const reason = "node.name: "

	_, err = serving.Console().Wait(ctx, from, says(reason))
	require.NoError(t, err)
	require.Contains(t, talosctl(ctx, t, serving, "logs", "ext-antler"), reason)

	quiet, cancel := context.WithTimeout(ctx, refusedQuiet)
	defer cancel()

	from = serving.Console().Len()
	line, err := serving.Console().Wait(quiet, from, func(line string) bool {
		return started(line) || strings.Contains(line, "service[ext-antler]") || strings.Contains(line, reason)
	})
	require.ErrorIs(t, err, context.DeadlineExceeded, line.Text)

	_, err = c.CreateVolume(ctx, serving, "third", 1<<30)
	require.NoError(t, err)

	suite.volumes = append(suite.volumes, "third")

	reconfigured(ctx, t, serving, "patch", "mc", "--patch", "@"+right)
	require.NoError(t, c.AwaitSettled(ctx))
	require.Equal(t, before, masterOf(ctx, t, c, serving), "the same process serves")
}

// TestAnUpgradeNodeByNode: each node is shut down by Talos, as its upgrade does, and
// boots the next version. The serving node comes last, and is not asked to hand over
// first: Talos's word that the node goes down must be enough.
func TestAnUpgradeNodeByNode(t *testing.T) {
	ctx, c, figures := begin(t, "node by node gets a newer extension, with the service up and nothing lost")

	serving, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	made := c.StartVolumeWorkload(ctx, "w3")

	for _, name := range append(c.Others(serving), serving.Name) {
		m := c.Machine(name)

		require.NoError(t, made.AwaitMore(ctx, 3))

		figures[name+"_stop_s"], figures[name+"_ended_in_time"] = shutDown(ctx, t, m)

		require.NoError(t, m.UpgradeTalos())

		begun := time.Now()

		require.NoError(t, c.PowerOn(ctx, m))
		require.NoError(t, c.AwaitSettled(ctx))

		figures[name+"_back_s"] = seconds(begun)

		require.Regexp(t, `antler .*-next`, talosctl(ctx, t, m, "get", "extensions"))
	}

	require.NoError(t, made.AwaitMore(ctx, 3))

	acknowledged, longest := made.Stop()
	figures["acknowledged"], figures["longest_gap_s"] = len(acknowledged), longest.Round(100*time.Millisecond).Seconds()

	require.False(t, lab.GapTooLong(longest, 8*time.Second), "nobody was answered for %s", longest)

	next, err := c.AwaitServing(ctx, serving.Name)
	require.NoError(t, err)

	status, err := c.Status(ctx)
	require.NoError(t, err)

	for _, node := range status.GetNodes() {
		require.Regexp(t, "-next$", node.GetVersion(), "antlerd on %s", node.GetName())
	}

	lost, err := c.MissingVolumes(ctx, next, append(acknowledged, suite.volumes...))
	require.NoError(t, err)

	figures["lost"] = len(lost)
	require.Empty(t, lost)
}
