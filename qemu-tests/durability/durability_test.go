//go:build vm

// Package durability measures what each durability setting is worth and what it
// costs: how much of what was acknowledged a power cut of the serving node takes
// along, and how many operations a second clients get.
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
	// returnTime is for a machine to come back, be compared with the other one, and serve.
	returnTime = 15 * time.Minute
	// workers at a time, and how long they work before the power is cut.
	workers  = 2
	workTime = 30 * time.Second
)

// disk is what the replica of the node that serves is on. A power cut empties the cache of an honest one; a forgetful
// one lacks after that all that it has said it had written since the work began.
type disk string

const (
	honest    disk = "an honest disk"
	forgetful disk = "a disk that lies about flushes"
)

// saveMode is mfsmaster's CHANGELOG_SAVE_MODE.
type saveMode int

const (
	// background writes changes down some time after they were acknowledged: MooseFS's default,
	// and ours with lose-seconds-on-power-cut.
	background saveMode = iota
	// foreground writes them before, and leaves it to the kernel when they get to the disk. It
	// isn't offered.
	foreground
	// flushed is the safe setting.
	flushed
)

// trial is a power cut of the node that serves, or of both replicas.
type trial struct {
	name, promise string
	mode          saveMode
	on            disk
	both          bool
}

// promises that nothing is lost, where both disks don't lose what one of them only said it had.
func (t trial) promises() bool { return t.mode == flushed && (t.on == honest || !t.both) }

// expects that many to be lost. MooseFS's default leaves the last seconds in the page cache: to miss nothing would
// mean that this test can't see a loss.
func (t trial) expects(lost int) bool {
	if t.mode == background {
		return lost > 0
	}

	return lost == 0 || !t.promises()
}

// trials of each mode on each disk. Only what is shipped promises anything: the others are tried
// in the same way, so that it can be seen what they lose, and what safety costs.
var trials = []trial{
	{"Safe", "no acknowledged operation is lost with the shipped setting", flushed, honest, false},
	{"SafeBothOff", "nor where both replicas lose their power", flushed, honest, true},
	{"LoseSecondsOnPowerCut", "what MooseFS's own default loses", background, honest, false},
	{"SafeOnALyingDisk", "nor where the serving node's disk forgets all that it said it had written", flushed, forgetful, false},
	{"SafeOnALyingDiskBothOff", "what a metalogger has kept where both replicas lose their power, and one disk what it said it had written", flushed, forgetful, true},
	{"LoseSecondsOnALyingDisk", "what MooseFS's own default loses where the serving node's disk forgets as well", background, forgetful, false},
	{"Foreground", "what is lost where changes are written before they are acknowledged, and not flushed", foreground, honest, false},
	{"ForegroundOnALyingDisk", "what is lost then where the serving node's disk forgets as well", foreground, forgetful, false},
}

// outcome of one trial.
type outcome struct {
	acknowledged, lost int
	perSecond          float64
}

func TestSafeLosesNothing(t *testing.T) {
	for _, trial := range trials {
		t.Run(trial.name, func(t *testing.T) {
			write(t, lab.Case{Name: trial.name, Promise: trial.promise, Failures: []string{"it did not come to its end"}})

			o := measure(t, trial)

			record(t, lab.Case{
				Name: trial.name, Promise: trial.promise, Figures: o.figures(),
				Passed: o.acknowledged > 0 && trial.expects(o.lost),
			})
		})
	}
}

func (o outcome) figures() map[string]any {
	return map[string]any{"acknowledged_before": o.acknowledged, "lost": o.lost, "per_second": o.perSecond}
}

// measure boots a cluster with the mode, has clients work, cuts the power and counts what is gone.
func measure(t *testing.T, trial trial) outcome {
	t.Helper()

	whole := t.Context()

	ctx, cancel := context.WithTimeout(whole, timeout)
	defer cancel()

	image, err := lab.OpenImage(root + "image")
	require.NoError(t, err)

	// With the safe setting the quorum's record would refuse what is left of the others.
	durability := config.DurabilityLoseSecondsOnPowerCut
	if trial.mode == flushed {
		durability = config.DurabilitySafe
	}

	seed := uint64(time.Now().UnixNano())
	c, err := lab.New(ctx, lab.Options{
		Dir: filepath.Join(root, "lab/durability"), Image: image, Agent: root + "lab/agent", Seed: seed,
		Durability: durability, Progress: os.Stdout, Caches: trial.on == honest,
	})
	require.NoError(t, err)

	defer c.Close()
	defer func() {
		if t.Failed() {
			fmt.Printf("seed %d\n%s", seed, c.ConsoleTails())
		}
	}()

	c.Logf("--- CHANGELOG_SAVE_MODE = %d, on %s", trial.mode, trial.on)
	require.NoError(t, c.PowerOn(ctx, c.Machines...))

	serving, err := c.AwaitServing(ctx, "")
	require.NoError(t, err)

	// Status goes on warning of the other setting.
	for _, m := range c.Machines {
		require.NoError(t, c.AwaitNodeHealthy(ctx, m.Name))
	}

	volume, err := c.CreateVolume(ctx, serving, "lab", 1<<30)
	require.NoError(t, err)

	// The changelog's journal is what is tried, where the disk can write through its cache.
	if trial.mode == flushed {
		_, err = serving.Console().Run(ctx, "test -s "+filepath.Join(metadata.DataPath, files.Journal))
		require.NoError(t, err, "there is no journal")
	}

	if trial.mode == foreground {
		require.NoError(t, reload(ctx, serving, foreground))
	}

	// Only a replica that was found to be sound mends the other one.
	if trial.promises() && trial.on == forgetful {
		require.NoError(t, c.AwaitVerified(ctx, serving))
	}

	if trial.on == forgetful {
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
	before := acknowledged(workload.Ops(), begin, cut)

	not := serving.Name

	if trial.both {
		restart(ctx, t, c, serving)

		not = ""
	}

	if trial.both && trial.on == forgetful {
		restore(ctx, t, c)
	}

	// It has none of what was written in its page cache.
	reader, err := c.AwaitServing(ctx, not)
	require.NoError(t, err)
	require.NoError(t, workload.Stop(ctx))

	result, err := workload.Check(ctx, reader, history.Window{From: cut, To: time.Now()})
	require.NoError(t, err)

	lost := len(result.Lost) + len(result.Altered) + len(result.Undone)

	if trial.promises() && trial.on == forgetful {
		lost += lostOn(whole, t, c, serving, workload)
	}

	c.Logf("%d operations acknowledged in %s before the cut, %d of all are lost", before, cut.Sub(begin).Round(time.Second), lost)

	return outcome{acknowledged: before, lost: lost, perSecond: perSecond(float64(before), cut.Sub(begin))}
}

// lostOn is what is missing where the machine serves again whose disk has forgotten all, once antlerd lets it.
func lostOn(ctx context.Context, t *testing.T, c *lab.Cluster, m *lab.Machine, workload *lab.Workload) int {
	t.Helper()

	ctx, cancel := context.WithTimeout(ctx, returnTime)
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

// restart both replicas, of which the serving one is off.
func restart(ctx context.Context, t *testing.T, c *lab.Cluster, serving *lab.Machine) {
	t.Helper()

	for _, m := range c.Machines[:2] {
		if m != serving {
			c.PowerCut(m)
		}
	}

	require.NoError(t, c.PowerOn(ctx, c.Machines[:2]...))
}

// restore goes the way of a person who is told that nobody can serve. DRBD takes what the serving node's disk holds for the
// newest there is, and copies it over what the other one still had.
func restore(ctx context.Context, t *testing.T, c *lab.Cluster) {
	t.Helper()
	require.NoError(t, c.AwaitNoCandidate(ctx))

	conn, err := c.Dial(c.Machine("n3"))
	require.NoError(t, err)

	defer conn.Close()

	reply, err := antlerv1.NewMetadataServiceClient(conn).ListSources(ctx, &antlerv1.ListSourcesRequest{})
	require.NoError(t, err)

	source := reply.GetSources()[0]
	c.Logf("nobody can serve: restoring %s, which reaches version %d", source.GetName(), source.GetVersion())

	output, err := exec.CommandContext(ctx, root+"bin/antlerctl", "-c", filepath.Join(c.Dir, "config/admin.yaml"),
		"metadata", "restore", source.GetName(), "--lose-after", strconv.FormatUint(source.GetVersion(), 10), "--reason", "a disk lied").CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// reload has the mfsmaster that runs go over to a mode, also to one that nobody can configure.
func reload(ctx context.Context, serving *lab.Machine, mode saveMode) error {
	// Beside the container that runs there is a spare one, with the same files.
	_, err := serving.Console().Run(ctx, fmt.Sprintf("master=$(pidof mfsmaster | tr ' ' '\\n' | sort -n | head -1); its=/proc/$master/root/etc/mfs/mfsmaster.cfg; "+
		"for file in /run/antler/containers/mfsmaster*/etc/mfs/mfsmaster.cfg; do "+
		"[ $file -ef $its ] && sed -i 's/^CHANGELOG_SAVE_MODE = .$/CHANGELOG_SAVE_MODE = %d/' $file; done; grep -q 'MODE = %[1]d' $its && kill -HUP $master", mode))

	return err
}

func acknowledged(ops []history.Op, from, to time.Time) int {
	n := 0

	for _, op := range ops {
		if op.Acknowledged() && op.End >= from.UnixNano() && op.End <= to.UnixNano() {
			n++
		}
	}

	return n
}
