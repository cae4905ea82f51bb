//go:build vm

package peers

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"slices"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"

	"antler/api/constants"
	"antler/qemu-tests/lab"
)

// busyLoad keeps the processors and the chunk disk, which also holds the metadata, busy until /run/busy is removed.
const busyLoad = `touch /run/busy; exec </dev/null >/dev/null 2>&1
for i in $(seq %d); do setsid sh -c 'while [ -e /run/busy ]; do :; done' & done
setsid sh -c 'while [ -e /run/busy ] && dd if=/dev/zero of=$0 bs=1M count=64 conv=fsync; do echo >>/run/written; done; rm -f $0' ` + constants.ChunksDir + `/0/busy &`

// saturation runs a slow client while every node has a busy loop for each of the host's processors, and writes to its
// disk.
func (b *bench) saturation(v *Verdict) {
	a := b.bootAntler(0)
	defer b.close(a)

	r := b.startClient(a, 0, lab.Load{Workers: 1, MinThink: 100 * time.Millisecond})
	epoch, marks, began := b.epoch(a), a.Marks(), time.Now()

	for _, m := range a.Machines {
		b.mustRun(m, fmt.Sprintf(busyLoad, runtime.NumCPU()))
	}

	before := b.processorTimes()
	a.Logf("saturating the host for %s", b.duration)
	b.sleep(b.duration)
	v.Set("processors_busy", busyShare(before, b.processorTimes()))

	written := 0.0
	for _, m := range a.Machines {
		written += 64 * b.number(m, "rm /run/busy; touch /run/written; wc -l </run/written")
	}

	gap, resumed := b.gapSince(r, began)
	require.True(b, resumed, "service did not resume")

	series := Series{Gaps: []time.Duration{gap}}
	b.readBack(r, &series)
	v.Safe("antler", series)

	pauses := slices.DeleteFunc(a.EventsSince(marks, began), func(e lab.Event) bool { return e.Kind != "authority.paused" })
	failovers := b.epoch(a) - epoch

	v.Set("duration_s", int(b.duration.Seconds()))
	v.Set("disk_mib_per_s", math.Round(written/b.duration.Seconds()))
	v.Set("lease_pauses", len(pauses))
	v.Set("failovers", failovers)
	v.Require(written > 0, "the disk load wrote nothing")
	v.Require(failovers == 0, "%d failovers; the target is none", failovers)
}

// epoch returns the epoch of the serving master.
func (b *bench) epoch(a antler) uint64 {
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()

	require.NoError(b, a.AwaitSettled(ctx))

	status, err := a.Status(ctx)
	require.NoError(b, err)

	return status.GetAuthority().GetEpoch()
}

// processorTimes returns the times of all processors of the host.
func (b *bench) processorTimes() procfs.CPUStat {
	proc, err := procfs.NewDefaultFS()
	require.NoError(b, err)

	stat, err := proc.Stat()
	require.NoError(b, err)

	return stat.CPUTotal
}

// busyShare returns the fraction of the time between two readings in which the processors were not idle.
func busyShare(before, after procfs.CPUStat) float64 {
	idle := func(t procfs.CPUStat) float64 { return t.Idle + t.Iowait }
	busy := func(t procfs.CPUStat) float64 { return t.User + t.Nice + t.System + t.IRQ + t.SoftIRQ + t.Steal }
	used := busy(after) - busy(before)

	return math.Round(used/(used+idle(after)-idle(before))*100) / 100
}
