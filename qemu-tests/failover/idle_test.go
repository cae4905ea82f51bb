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

// idleTime returns the measurement period: IDLE (such as 20m), or by default long enough to check writeBudget. Less
// frequent activity, such as mfsmaster's hourly metadata dump, is not included in the figures.
func idleTime(b *testing.B) time.Duration {
	b.Helper()

	text := os.Getenv("IDLE")
	if text == "" {
		return journal.Interval + time.Minute
	}

	idle, err := time.ParseDuration(text)
	if err != nil || idle <= 0 {
		b.Fatalf("IDLE=%s is not a positive duration such as 20m", text)
	}

	return idle
}

// writeBudget limits what an idle node writes to each partition of its card, in MB per day. Devices that are not
// listed are separate disks and have no limit. The budget is checked only if the measurement lasts at least
// journal.Interval, so that it includes a copy of the system journal: a shorter period cannot be extrapolated to a
// day.
var writeBudget = map[string]float64{"antler-boot": 0, "antler-root-a": 0, "antler-root-b": 0, "antler-state": 100}

// ticksPerSecond is the unit of CPU time in /proc (USER_HZ).
const ticksPerSecond = 100

// BenchmarkIdle measures antlerd's resource usage in an idle cluster, and the CPU usage of all other processes.
func BenchmarkIdle(b *testing.B) {
	if lab.Native() {
		b.Skip("measures the image's processes and partitions")
	}

	binary, err := os.Stat(root + "bin/arm64/antlerd")
	if err != nil {
		b.Fatal(err)
	}

	figures := map[string]any{"binary_mb": binary.Size() / 1e6}

	awaitIdle(b)

	idle := idleTime(b)
	passed := true
	before := map[string]counters{}
	for _, m := range suite.cluster.Machines {
		before[m.Name] = readCounters(b, m)
	}

	// This is the measurement period.
	time.Sleep(idle)

	for _, m := range suite.cluster.Machines {
		after := readCounters(b, m)

		shares := after.cpuSince(before[m.Name], idle)
		for name, percent := range shares {
			figures[m.Name+"_processor_percent_"+name] = percent
		}

		for name, mb := range after.writtenSince(before[m.Name], idle) {
			figures[m.Name+"_written_mb_a_day_"+name] = mb

			if budget, bound := writeBudget[name]; bound && idle >= journal.Interval && mb > budget {
				b.Errorf("%s writes %.1f MB per day to %s, over the budget of %.0f MB", m.Name, mb, name, budget)

				passed = false
			}
		}

		figures[m.Name+"_resident_mib"] = after.residentKiB >> 10
		b.ReportMetric(shares["antlerd"], m.Name+"-cpu-%")
		b.ReportMetric(float64(after.residentKiB>>10), m.Name+"-MiB")
	}

	suite.report.Name = "idle"
	suite.report.Add(lab.Case{Name: "Idle", Promise: "resource usage of antlerd in an idle cluster", Passed: passed, Figures: figures})
}

// awaitIdle waits until every node may be restarted, which implies that the online verify that follows each DRBD
// connection has finished.
func awaitIdle(b *testing.B) {
	b.Helper()

	for _, m := range suite.cluster.Machines {
		if err := suite.cluster.AwaitUpgradable(b.Context(), m.Name); err != nil {
			b.Fatal(err)
		}
	}
}

// counters holds the cumulative CPU time by process name, antlerd's resident memory, and the bytes written to each
// partition and disk.
type counters struct {
	ticks       map[string]int
	residentKiB int
	written     map[string]int64
}

// writtenSince returns the write rate of each partition and disk, in MB per day.
func (c counters) writtenSince(before counters, idle time.Duration) map[string]float64 {
	written := map[string]float64{}

	for name, bytes := range c.written {
		mb := float64(bytes-before.written[name]) / 1e6
		written[name] = math.Round(10*mb*float64(24*time.Hour)/float64(idle)) / 10
	}

	return written
}

// cpuSince returns the CPU usage by process name, in percent of one CPU. It omits processes that used none.
func (c counters) cpuSince(before counters, idle time.Duration) map[string]float64 {
	shares := map[string]float64{}

	for name, now := range c.ticks {
		if spent := now - before.ticks[name]; spent > 0 {
			shares[name] = math.Round(1000*float64(spent)/ticksPerSecond/idle.Seconds()) / 10
		}
	}

	return shares
}

// readCounters reads the machine's counters.
func readCounters(b *testing.B, m *lab.Machine) counters {
	b.Helper()

	output, err := m.Console().Run(b.Context(),
		`cat /proc/[0-9]*/stat 2>/dev/null; while read k v u; do [ "$k" = VmRSS: ] && echo "rss=$v"; done < /proc/$(pidof antlerd)/status; true`)
	if err != nil {
		b.Fatal(err)
	}

	c := counters{ticks: map[string]int{}}

	c.written, err = m.BytesWritten(b.Context())
	if err != nil {
		b.Fatal(err)
	}

	for line := range strings.Lines(output) {
		line = strings.TrimSpace(line)

		if rss, found := strings.CutPrefix(line, "rss="); found {
			c.residentKiB, _ = strconv.Atoi(rss)
		}

		// The format is "PID (NAME) STATE ...". utime and stime are the 12th and 13th fields after the name
		// (proc_pid_stat(5)).
		_, rest, found := strings.Cut(line, " (")
		name, rest, closed := strings.Cut(rest, ") ")
		fields := strings.Fields(rest)

		if !found || !closed || len(fields) < 13 {
			continue
		}

		user, _ := strconv.Atoi(fields[11])
		system, _ := strconv.Atoi(fields[12])
		c.ticks[processName(name)] += user + system
	}

	return c
}

// processName strips the suffix that distinguishes kernel workers from each other.
func processName(name string) string {
	name, _, _ = strings.Cut(name, "/")

	return name
}
