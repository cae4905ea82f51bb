//go:build vm

package failover

import (
	"math"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"antler/qemu-tests/lab"
	"antler/services/platform/appliance/journal"
)

// idleTime is what the nodes are watched for: long enough to judge writeBudget, or
// IDLE=20m says how long. What happens less often is not in the figures: mfsmaster saves
// its metadata each hour.
func idleTime(b *testing.B) time.Duration {
	b.Helper()

	text := os.Getenv("IDLE")
	if text == "" {
		return journal.Interval + time.Minute
	}

	idle, err := time.ParseDuration(text)
	if err != nil || idle <= 0 {
		b.Fatalf("IDLE=%s is no time such as 20m", text)
	}

	return idle
}

// writeBudget is what an idle node may write in a day, in MB, by the partition of its card.
// Whatever is missing here is on disks of its own, and may write what it likes. It is judged
// only where the system's log was copied while the nodes were watched, as it is each
// journal.Interval: a shorter time says nothing of a day.
var writeBudget = map[string]float64{"antler-boot": 0, "antler-root-a": 0, "antler-root-b": 0, "antler-state": 100}

// ticks are those of a processor in a second (USER_HZ).
const ticks = 100

// BenchmarkIdle measures what antlerd costs where nothing happens, and who else has
// the processor there.
func BenchmarkIdle(b *testing.B) {
	binary, err := os.Stat(root + "bin/arm64/antlerd")
	if err != nil {
		b.Fatal(err)
	}

	figures := map[string]any{"binary_mb": binary.Size() / 1e6}

	awaitIdle(b)

	idle := idleTime(b)
	passed := true
	before := map[string]cost{}
	for _, m := range suite.cluster.Machines {
		before[m.Name] = usage(b, m)
	}

	// Time has to pass: that is what is measured.
	time.Sleep(idle)

	for _, m := range suite.cluster.Machines {
		after := usage(b, m)

		shares := after.since(before[m.Name], idle)
		for name, percent := range shares {
			figures[m.Name+"_processor_percent_"+name] = percent
		}

		for name, mb := range after.writtenSince(before[m.Name], idle) {
			figures[m.Name+"_written_mb_a_day_"+name] = mb

			if budget, bound := writeBudget[name]; bound && idle >= journal.Interval && mb > budget {
				b.Errorf("%s writes %.1f MB a day to %s, %.0f are budgeted", m.Name, mb, name, budget)

				passed = false
			}
		}

		figures[m.Name+"_resident_mib"] = after.residentKiB >> 10
		b.ReportMetric(shares["antlerd"], m.Name+"-cpu-%")
		b.ReportMetric(float64(after.residentKiB>>10), m.Name+"-MiB")
	}

	suite.report.Name = "idle"
	suite.report.Add(lab.Case{Name: "Idle", Promise: "what antlerd costs in an idle cluster", Passed: passed, Figures: figures})
}

// awaitIdle waits until DRBD has compared the replicas, which it does once they are connected:
// no node would be kept from restarting then.
func awaitIdle(b *testing.B) {
	b.Helper()

	for _, m := range suite.cluster.Machines {
		if err := suite.cluster.AwaitUpgradable(b.Context(), m.Name); err != nil {
			b.Fatal(err)
		}
	}
}

// cost of the processes so far, by their names, antlerd's resident memory, and the bytes
// written to the partitions and disks.
type cost struct {
	ticks       map[string]int
	residentKiB int
	written     map[string]int64
}

// writtenSince is what went to each partition or disk, in MB a day.
func (c cost) writtenSince(before cost, idle time.Duration) map[string]float64 {
	written := map[string]float64{}

	for name, bytes := range c.written {
		mb := float64(bytes-before.written[name]) / 1e6
		written[name] = math.Round(10*mb*float64(24*time.Hour)/float64(idle)) / 10
	}

	return written
}

// since is each name's share of a processor in percent, where there is one.
func (c cost) since(before cost, idle time.Duration) map[string]float64 {
	shares := map[string]float64{}

	for name, now := range c.ticks {
		if spent := now - before.ticks[name]; spent > 0 {
			shares[name] = math.Round(1000*float64(spent)/ticks/idle.Seconds()) / 10
		}
	}

	return shares
}

// usage reads what all processes have had of the processor.
func usage(b *testing.B, m *lab.Machine) cost {
	b.Helper()

	output, err := m.Console().Run(b.Context(),
		`cat /proc/[0-9]*/stat 2>/dev/null; while read k v u; do [ "$k" = VmRSS: ] && echo "rss=$v"; done < /proc/$(pidof antlerd)/status; true`)
	if err != nil {
		b.Fatal(err)
	}

	c := cost{ticks: map[string]int{}}

	c.written, err = m.BytesWritten(b.Context())
	if err != nil {
		b.Fatal(err)
	}

	for line := range strings.Lines(output) {
		line = strings.TrimSpace(line)

		if rss, found := strings.CutPrefix(line, "rss="); found {
			c.residentKiB, _ = strconv.Atoi(rss)
		}

		// PID (NAME) STATE ..., and from the name's end on utime and stime are the
		// 12th and 13th (proc_pid_stat(5)).
		_, rest, found := strings.Cut(line, " (")
		name, rest, closed := strings.Cut(rest, ") ")
		fields := strings.Fields(rest)

		if !found || !closed || len(fields) < 13 {
			continue
		}

		user, _ := strconv.Atoi(fields[11])
		system, _ := strconv.Atoi(fields[12])
		c.ticks[kind(name)] += user + system
	}

	return c
}

// kind is the name without what tells the kernel's workers from each other.
func kind(name string) string {
	name, _, _ = strings.Cut(name, "/")

	return name
}
