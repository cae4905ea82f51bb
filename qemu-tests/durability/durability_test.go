//go:build vm

// Package durability measures the benefit and the cost of each durability setting: how many acknowledged operations a
// power cut of the active node loses, and how many operations per second clients complete.
package durability

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
	"antler/services/metadata"
	"antler/services/mfs/files"
)

const (
	root    = "../../build/"
	timeout = 10 * time.Minute
	// rejoinTimeout is the time that a machine has to reboot, pass the online verify, and become active.
	rejoinTimeout = 15 * time.Minute
	// workers is the number of concurrent workers, and workTime is how long they run before the power cut.
	workers  = 2
	workTime = 30 * time.Second
)

// disk is the kind of disk under the active node's replica. In a power cut, an honest disk loses its write cache. A
// lying disk loses all writes that it has acknowledged since the workload started.
type disk string

const (
	honest disk = "an honest disk"
	lying  disk = "a disk that lies about flushes"
)

// saveMode is mfsmaster's CHANGELOG_SAVE_MODE.
type saveMode int

const (
	// background writes changes some time after acknowledging them. It is MooseFS's default, and Antler's with
	// lose-seconds-on-power-cut.
	background saveMode = iota
	// foreground writes changes before acknowledging them, but does not flush them. Antler does not offer it.
	foreground
	// flushed is the safe setting.
	flushed
)

// trial is a power cut of the active node, or of both replica nodes.
type trial struct {
	name, promise string
	mode          saveMode
	disk          disk
	both          bool
}

// guaranteesNoLoss reports whether Antler guarantees that the trial loses nothing. It does so in safe mode, unless
// both replicas lose power and one disk lies.
func (t trial) guaranteesNoLoss() bool { return t.mode == flushed && (t.disk == honest || !t.both) }

// accepts reports whether the number of lost operations is acceptable. MooseFS's default leaves the last seconds in
// the page cache, so losing nothing in that mode would mean that this test cannot detect a loss.
func (t trial) accepts(lost int) bool {
	if t.mode == background {
		return lost > 0
	}

	return lost == 0 || !t.guaranteesNoLoss()
}

// trials cover each mode on each disk. Only the shipped setting has a guarantee. The other modes run the same way, to
// show what they lose and what safety costs. The names key a report that is merged across runs.
var trials = []trial{
	{"Safe", "no acknowledged operation is lost with the shipped setting", flushed, honest, false},
	{"SafeBothOff", "no acknowledged operation is lost when both replicas lose power", flushed, honest, true},
	{"LoseSecondsOnPowerCut", "operations lost with MooseFS's default", background, honest, false},
	{"SafeOnALyingDisk", "no acknowledged operation is lost when the active node's disk lies about flushes", flushed, lying, false},
	{"SafeOnALyingDiskBothOff", "operations lost after a restore from a metalogger, when both replicas lose power and one disk lies about flushes", flushed, lying, true},
	{"LoseSecondsOnALyingDisk", "operations lost with MooseFS's default when the active node's disk lies about flushes", background, lying, false},
	{"Foreground", "operations lost when changes are written, but not flushed, before they are acknowledged", foreground, honest, false},
	{"ForegroundOnALyingDisk", "operations lost when changes are written but not flushed, and the active node's disk lies about flushes", foreground, lying, false},
}

// outcome is the result of one trial.
type outcome struct {
	acknowledged, lost int
	perSecond          float64
}

func TestPowerCutLoss(t *testing.T) {
	for _, trial := range trials {
		t.Run(trial.name, func(t *testing.T) {
			writeCase(t, lab.Case{Name: trial.name, Promise: trial.promise, Failures: []string{"the test did not finish"}})

			o := measure(t, trial)

			recordCase(t, lab.Case{
				Name: trial.name, Promise: trial.promise, Figures: o.figures(),
				Passed: o.acknowledged > 0 && trial.accepts(o.lost),
			})
		})
	}
}

func (o outcome) figures() map[string]any {
	return map[string]any{"acknowledged_before": o.acknowledged, "lost": o.lost, "per_second": o.perSecond}
}

// measure boots a cluster in the trial's mode, runs a workload, cuts the power and counts the lost operations.
func measure(t *testing.T, trial trial) outcome {
	t.Helper()

	testCtx := t.Context()

	ctx, cancel := context.WithTimeout(testCtx, timeout)
	defer cancel()

	image, err := lab.OpenImage(root + "image")
	require.NoError(t, err)

	// With the safe setting, the quorum's version record would reject the older metadata that the other modes leave.
	durability := config.DurabilityLoseSecondsOnPowerCut
	if trial.mode == flushed {
		durability = config.DurabilitySafe
	}

	seed := uint64(time.Now().UnixNano())
	c, err := lab.New(ctx, lab.Options{
		Dir: filepath.Join(root, "lab/durability"), Image: image, Agent: root + "lab/agent", Seed: seed,
		Durability: durability, Progress: os.Stdout, Caches: trial.disk == honest,
	})
	require.NoError(t, err)

	defer c.Close()
	defer func() {
		if t.Failed() {
			fmt.Printf("seed %d\n%s", seed, c.ConsoleTails())
		}
	}()

	c.Logf("--- CHANGELOG_SAVE_MODE = %d, on %s", trial.mode, trial.disk)
	require.NoError(t, c.PowerOn(ctx, c.Machines...))

	serving, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	// Wait for each node: the cluster status always has a warning with the unsafe setting.
	for _, m := range c.Machines {
		require.NoError(t, c.AwaitNodeHealthy(ctx, m.Name))
	}

	volume, err := c.CreateVolume(ctx, serving, "lab", 1<<30)
	require.NoError(t, err)

	// The trial must exercise the changelog journal, which is used if the disk supports write-through.
	if trial.mode == flushed {
		_, err = serving.Console().Run(ctx, "test -s "+filepath.Join(metadata.DataPath, files.Journal))
		require.NoError(t, err, "the changelog journal is missing")
	}

	if trial.mode == foreground {
		require.NoError(t, setSaveMode(ctx, serving, foreground))
	}

	// Only a verified replica repairs its peer.
	if trial.guaranteesNoLoss() && trial.disk == lying {
		require.NoError(t, c.AwaitVerified(ctx, serving))
	}

	if trial.disk == lying {
		require.NoError(t, serving.LieAboutFlushes("replica"))
	}

	workload, err := c.Machine("n3").StartWorkload(ctx, volume+"/files", seed, lab.Load{Workers: workers})
	require.NoError(t, err)
	require.NoError(t, workload.AwaitAcknowledged(ctx, time.Time{}, 20))

	begin := time.Now()
	rest, stop := context.WithTimeout(ctx, workTime)
	<-rest.Done()
	stop()

	cut := c.PowerCut(serving)
	before := countAcknowledged(workload.Ops(), begin, cut)

	exclude := serving.Name

	if trial.both {
		restart(ctx, t, c, serving)

		exclude = ""
	}

	if trial.both && trial.disk == lying {
		restore(ctx, t, c)
	}

	// The reader has none of the written data in its page cache.
	reader, err := c.AwaitServing(ctx, exclude)
	require.NoError(t, err)
	require.NoError(t, workload.Stop(ctx))

	result, err := workload.Check(ctx, reader, history.Window{From: cut, To: time.Now()})
	require.NoError(t, err)

	lost := len(result.Lost) + len(result.Altered) + len(result.Undone)

	if trial.guaranteesNoLoss() && trial.disk == lying {
		lost += lostAfterRejoin(testCtx, t, c, serving, workload)
	}

	c.Logf("%d operations acknowledged in the %s before the cut; %d lost in total", before, cut.Sub(begin).Round(time.Second), lost)

	return outcome{acknowledged: before, lost: lost, perSecond: perSecond(float64(before), cut.Sub(begin))}
}

// lostAfterRejoin powers on the machine whose disk lied, switches over to it once antlerd allows that, and returns the
// number of operations that are lost there.
func lostAfterRejoin(ctx context.Context, t *testing.T, c *lab.Cluster, m *lab.Machine, workload *lab.Workload) int {
	t.Helper()

	ctx, cancel := context.WithTimeout(ctx, rejoinTimeout)
	defer cancel()

	witness := c.Machine("n3")
	require.NoError(t, c.PowerOn(ctx, m))
	require.NoError(t, c.AwaitSettled(ctx))

	serving, err := c.AwaitServing(ctx, m.Name)
	require.NoError(t, err)
	require.NoError(t, c.AwaitVerified(ctx, serving))
	require.NoError(t, c.Switchover(ctx, witness, m.Name))

	result, err := workload.Check(ctx, m)
	require.NoError(t, err)

	return len(result.Lost) + len(result.Altered) + len(result.Undone)
}

// restart power-cycles both replica nodes. The active one is already off.
func restart(ctx context.Context, t *testing.T, c *lab.Cluster, serving *lab.Machine) {
	t.Helper()

	for _, m := range c.Machines[:2] {
		if m != serving {
			c.PowerCut(m)
		}
	}

	require.NoError(t, c.PowerOn(ctx, c.Machines[:2]...))
}

// restore restores the best source, as an operator would when no replica can serve. DRBD regards the formerly active
// node's disk as the newest, and resyncs it over the data that the peer still had.
func restore(ctx context.Context, t *testing.T, c *lab.Cluster) {
	t.Helper()
	require.NoError(t, c.AwaitNoCandidate(ctx))

	conn, err := c.Dial(c.Machine("n3"))
	require.NoError(t, err)

	defer conn.Close()

	reply, err := antlerv1.NewMetadataServiceClient(conn).ListSources(ctx, &antlerv1.ListSourcesRequest{})
	require.NoError(t, err)

	source := reply.GetSources()[0]
	c.Logf("no replica can serve: restoring %s at version %d", source.GetName(), source.GetVersion())

	output, err := exec.CommandContext(ctx, root+"bin/antlerctl", "-c", filepath.Join(c.Dir, "config/admin.yaml"),
		"metadata", "restore", source.GetName(), "--lose-after", strconv.FormatUint(source.GetVersion(), 10), "--reason", "a disk lied").CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// setSaveMode switches the running mfsmaster to the mode, even one that Antler's configuration does not offer.
func setSaveMode(ctx context.Context, serving *lab.Machine, mode saveMode) error {
	// The standby container has the same files, so find those of the running one.
	_, err := serving.Console().Run(ctx, fmt.Sprintf("master=$("+lab.MasterPIDs+" | tr ' ' '\\n' | sort -n | head -1); its=/proc/$master/root/etc/mfs/mfsmaster.cfg; "+
		"for file in /run/antler/containers/mfsmaster*/etc/mfs/mfsmaster.cfg; do "+
		"[ $file -ef $its ] && sed -i 's/^CHANGELOG_SAVE_MODE = .$/CHANGELOG_SAVE_MODE = %d/' $file; done; grep -q 'MODE = %[1]d' $its && kill -HUP $master", mode))

	return err
}

func countAcknowledged(ops []history.Op, from, to time.Time) int {
	n := 0

	for _, op := range ops {
		if op.Acknowledged() && op.End >= from.UnixNano() && op.End <= to.UnixNano() {
			n++
		}
	}

	return n
}
