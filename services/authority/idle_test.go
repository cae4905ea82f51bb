package authority_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"antler/services/timing"
)

// BenchmarkIdleQuorum measures the CPU load of an idle quorum: three nodes in one process, with the production
// timings, one of which renews its lease. The load on an emulated CPU is many times higher; see `make bench-idle`.
func BenchmarkIdleQuorum(b *testing.B) {
	c := newCluster(b)
	for _, n := range c.nodes {
		n.config.Timing = timing.Default()
	}

	c.formed()

	// The leadership may still move.
	const settling, watched = 10 * time.Second, 20 * time.Second

	time.Sleep(settling)

	before := cpuTime(b)

	for range b.N {
		time.Sleep(watched)
	}

	cost := cpuTime(b) - before
	b.ReportMetric(100*cost.Seconds()/(float64(b.N)*watched.Seconds()), "cpu-%-of-three")
}

// cpuTime returns the CPU time that this process has used.
func cpuTime(b *testing.B) time.Duration {
	b.Helper()

	var usage unix.Rusage

	require.NoError(b, unix.Getrusage(unix.RUSAGE_SELF, &usage))

	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
