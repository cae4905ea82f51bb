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

// TestNodeRunsService boots the machines from blank disks, each with the configuration that `antlerctl gen config
// --talos` writes.
func TestNodeRunsService(t *testing.T) {
	ctx, c, figures := begin(t, "Talos starts antlerd from the extension, and reports the service as running")
	begun := time.Now()

	require.NoError(t, c.PowerOn(ctx, c.Machines...))

	figures["antlerd_runs_s"] = seconds(begun)

	for _, m := range c.Machines {
		_, err := m.Console().Wait(ctx, 0, containing("service[ext-antler](Running)"))
		require.NoError(t, err, "on %s", m.Name)
	}
}

// containing returns a matcher for console lines that contain the text.
func containing(text string) func(string) bool {
	return func(line string) bool { return strings.Contains(line, text) }
}

func TestNodeBecomesActive(t *testing.T) {
	ctx, c, figures := begin(t, "Talos nodes form a cluster with an active node, and create a volume")
	begun := time.Now()

	active, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	figures["serving_s"] = seconds(begun)

	require.NoError(t, c.AwaitHealthy(ctx))

	figures["healthy_s"] = seconds(begun)

	_, err = c.CreateVolume(ctx, active, "first", 1<<30)
	require.NoError(t, err)

	suite.volumes = append(suite.volumes, "first")
}

// TestFloatingAddressIsNotUsedAsNodeIP checks that Talos ignores the floating address. It is the active node's lowest
// address, which Talos selects by default.
func TestFloatingAddressIsNotUsedAsNodeIP(t *testing.T) {
	ctx, c, _ := begin(t, "the active node uses its own address in Kubernetes and etcd, not the floating address")

	active, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	own := "10.77.0.1" + strings.TrimPrefix(active.Name, "n")

	for _, kind := range []string{"nodeips", "etcdspecs"} {
		output := talosctl(ctx, t, active, "get", kind, "-o", "yaml")
		require.Contains(t, output, own, kind)
		require.NotContains(t, output, lab.FloatingAddress, kind)
	}
}

// TestReconfigurationRestartsOnlyAntlerd checks that a configuration change does not affect the master, its clients or
// acknowledged writes.
func TestReconfigurationRestartsOnlyAntlerd(t *testing.T) {
	ctx, c, figures := begin(t, "talosctl patch mc on the active node and apply-config on another node restart antlerd, and the master keeps running")

	active, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	before := masterPID(ctx, t, c, active)
	workload := c.StartVolumeWorkload(ctx, "w2")

	require.NoError(t, workload.AwaitMore(ctx, 3))

	patch, err := c.RenewTalos(active)
	require.NoError(t, err)

	figures["restarted_s"] = reconfigure(ctx, t, active, "patch", "mc", "--patch", "@"+patch)

	other := c.Machine(c.Others(active)[0])
	patch, err = c.RenewTalos(other)
	require.NoError(t, err)

	figures["applied_s"] = reconfigure(ctx, t, other, "apply-config", "--mode", "no-reboot",
		"--file", c.ConfigFile(other.Name+".talos"), "--config-patch", "@"+patch)

	require.NoError(t, workload.AwaitMore(ctx, 3))

	acknowledged, longest := workload.Stop()
	figures["acknowledged"], figures["longest_gap_s"] = len(acknowledged), longest.Round(100*time.Millisecond).Seconds()

	require.NoError(t, c.AwaitSettled(ctx))

	after, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)
	require.Equal(t, active.Name, after.Name, "the active node must not change")
	require.Equal(t, before, masterPID(ctx, t, c, active), "mfsmaster must not restart")

	lost, err := c.MissingVolumes(ctx, active, acknowledged)
	require.NoError(t, err)
	require.Empty(t, lost)
}

// quietPeriod is how long nothing may happen after a configuration is rejected. A service that exited because of it
// would be restarted after about 15 s.
const quietPeriod = 20 * time.Second

func TestRejectedConfigurationChangesNothing(t *testing.T) {
	ctx, c, _ := begin(t, "the active node rejects another node's configuration with a reason, antlerd and the master keep running, and the correct configuration is accepted")

	active, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	before := masterPID(ctx, t, c, active)
	valid, err := c.RenewTalos(active)
	require.NoError(t, err)

	other := c.Others(active)[0]
	from := active.Console().Len()

	talosctl(ctx, t, active, "patch", "mc", "--patch", "@"+c.ConfigFile(other+".talos-service"))

	// The error starts with the path of the rejected key.
	const reason = "node.name: "

	_, err = active.Console().Wait(ctx, from, containing(reason))
	require.NoError(t, err)
	require.Contains(t, talosctl(ctx, t, active, "logs", "ext-antler"), reason)

	quiet, cancel := context.WithTimeout(ctx, quietPeriod)
	defer cancel()

	from = active.Console().Len()
	line, err := active.Console().Wait(quiet, from, func(line string) bool {
		return isStartedEvent(line) || strings.Contains(line, "service[ext-antler]") || strings.Contains(line, reason)
	})
	require.ErrorIs(t, err, context.DeadlineExceeded, line.Text)

	_, err = c.CreateVolume(ctx, active, "third", 1<<30)
	require.NoError(t, err)

	suite.volumes = append(suite.volumes, "third")

	reconfigure(ctx, t, active, "patch", "mc", "--patch", "@"+valid)
	require.NoError(t, c.AwaitSettled(ctx))
	require.Equal(t, before, masterPID(ctx, t, c, active), "mfsmaster must not restart")
}

// TestFenceHandlerRunsOnImmutableRoot cuts the standby's power. DRBD then completes no write until the kernel has run
// the fence-peer handler and the handler has confirmed that the quorum recorded the outdated peer. Creating a volume
// therefore proves that the handler ran, and the kernel log names the program.
//
// The standby then boots without a configuration, and receives one afterwards.
func TestFenceHandlerRunsOnImmutableRoot(t *testing.T) {
	if !withDRBD() {
		t.Skip("only DRBD has a fence handler")
	}

	ctx, c, _ := begin(t, "the kernel runs the fence handler on the immutable root, and writes resume; an unconfigured node reports that, and accepts its first configuration")

	active, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	other := c.Machine(map[string]string{"n1": "n2", "n2": "n1"}[active.Name])

	unconfigure(ctx, t, other)

	from := active.Console().Len()
	c.PowerCut(other)

	_, err = c.CreateVolume(ctx, active, "second", 1<<30)
	require.NoError(t, err)

	suite.volumes = append(suite.volumes, "second")

	_, err = active.Console().Wait(ctx, from, containing("helper command: "+talos.Helper+" fence-peer meta exit code 4"))
	require.NoError(t, err)

	from = other.Console().Len()

	require.NoError(t, other.PowerOn())

	for _, line := range []string{unconfigured, "service[ext-antler](Finished)"} {
		_, err = other.Console().Wait(ctx, from, containing(line))
		require.NoError(t, err)
	}

	patch, err := c.RenewTalos(other)
	require.NoError(t, err)
	reconfigure(ctx, t, other, "patch", "mc", "--patch", "@"+patch)
	require.NoError(t, c.AwaitSettled(ctx))
}

func TestPowerCutOfActiveNodeLosesNoData(t *testing.T) {
	ctx, c, figures := begin(t, "after a power cut of the active node, another node takes over with every acknowledged volume, and the node rejoins")

	active, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	workload := c.StartVolumeWorkload(ctx, "w1")

	require.NoError(t, workload.AwaitMore(ctx, 5))

	cut := c.PowerCut(active)
	next, err := c.AwaitServing(ctx, active.Name)
	require.NoError(t, err)

	figures["serving_again_s"] = seconds(cut)

	require.NoError(t, workload.AwaitMore(ctx, 5))

	acknowledged, longest := workload.Stop()
	figures["acknowledged"], figures["longest_gap_s"] = len(acknowledged), longest.Round(100*time.Millisecond).Seconds()
	lost, err := c.MissingVolumes(ctx, next, append(acknowledged, suite.volumes...))
	require.NoError(t, err)

	figures["lost"] = len(lost)
	require.Empty(t, lost)

	begun := time.Now()

	require.NoError(t, c.PowerOn(ctx, active))

	figures["second_boot_s"] = seconds(begun)

	require.NoError(t, c.AwaitSettled(ctx))

	figures["healed_s"] = seconds(begun)
}

func TestNodeIsShownByTalosctl(t *testing.T) {
	ctx, c, _ := begin(t, "talosctl shows the extension, its SBOM, its service and its log; the DRBD module is loaded only for that engine")

	for _, m := range c.Machines {
		require.Regexp(t, `(?m)ext-antler +Running`, talosctl(ctx, t, m, "services"), "on %s", m.Name)
		require.Contains(t, talosctl(ctx, t, m, "get", "extensions"), "antler")
		require.Contains(t, talosctl(ctx, t, m, "get", "sbom"), "moosefs-master")
		require.Contains(t, talosctl(ctx, t, m, "logs", "ext-antler"), "node.started")
	}

	for _, m := range c.MetadataNodes() {
		modules := talosctl(ctx, t, m, "get", "loadedkernelmodules")
		require.Equal(t, withDRBD(), strings.Contains(modules, " drbd "), "whether %s has loaded DRBD:\n%s", m.Name, modules)
	}
}

// TestRollingUpgrade shuts each node down through Talos, as a Talos upgrade does, and boots the next version. The
// active node is last and gets no explicit switchover: Talos's shutdown notification must be enough.
func TestRollingUpgrade(t *testing.T) {
	ctx, c, figures := begin(t, "a rolling upgrade to a newer extension causes no outage and no data loss")

	active, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	workload := c.StartVolumeWorkload(ctx, "w3")

	for _, name := range append(c.Others(active), active.Name) {
		m := c.Machine(name)

		require.NoError(t, workload.AwaitMore(ctx, 3))

		figures[name+"_stop_s"], figures[name+"_ended_in_time"] = shutDown(ctx, t, m)

		require.NoError(t, m.UpgradeTalos())

		begun := time.Now()

		require.NoError(t, c.PowerOn(ctx, m))
		require.NoError(t, c.AwaitSettled(ctx))

		figures[name+"_back_s"] = seconds(begun)

		require.Regexp(t, `antler .*-next`, talosctl(ctx, t, m, "get", "extensions"))
	}

	require.NoError(t, workload.AwaitMore(ctx, 3))

	acknowledged, longest := workload.Stop()
	figures["acknowledged"], figures["longest_gap_s"] = len(acknowledged), longest.Round(100*time.Millisecond).Seconds()

	require.False(t, lab.GapTooLong(longest, 8*time.Second), "no request was acknowledged for %s", longest)

	next, err := c.AwaitServing(ctx, active.Name)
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
