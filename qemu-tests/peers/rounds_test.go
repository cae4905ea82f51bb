//go:build vm

package peers

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
)

// system is a running file system on three nodes, each with a master, a chunkserver and a client. Data has two copies.
type system interface {
	// nodes returns the machines and their network.
	nodes() *lab.Cluster
	// powerOn starts machines and their services.
	powerOn(ctx context.Context, machines ...*lab.Machine) error
	// awaitActive waits for a serving master, and returns its machine.
	awaitActive(ctx context.Context) (*lab.Machine, error)
	// awaitReady waits until all chunkservers are connected, and both other masters could take over at once.
	awaitReady(ctx context.Context) error
	// mount waits until the machine has the file system, and returns the directory for workloads.
	mount(ctx context.Context, m *lab.Machine) (string, error)
	// violations returns the breaches of the system's own guarantees that the lab has seen.
	violations() []string
}

const (
	// outageTimeout is how long a round waits for service. SaunaFS may keep a chunk locked for two minutes.
	outageTimeout = 3 * time.Minute
	// rejoinTimeout is how long a round waits for nodes that were powered on.
	rejoinTimeout = 90 * time.Second
	// longestTimer is the period of SaunaFS's chunkserver reconnection. A fault comes at a random point within it.
	longestTimer = 5 * time.Second
	// servedOps is the number of acknowledged operations that shows that a client is served.
	servedOps = 50
)

// workload is one client that mostly writes small files with fsync, one at a time.
var workload = lab.Load{Workers: 1, MinThink: 10 * time.Millisecond}

// round is one fault under load. The client and the reader are the two nodes that were not active before it.
type round struct {
	system

	active, reader *lab.Machine
	client         *lab.Workload
}

// fault injects a fault, and ends the client. It returns the gap, and whether service resumed.
type fault func(*bench, round) (gap time.Duration, resumed bool)

// repeat runs rounds of the fault. It boots a new cluster whenever the last one has not recovered.
func (b *bench) repeat(rounds int, boot func() system, inject fault) (series Series) {
	for len(series.Gaps) < rounds {
		b.repeatOn(boot(), rounds, inject, &series)
	}

	return series
}

// repeatOn adds rounds to the series until it has that many, or the cluster has not recovered. It closes the cluster.
func (b *bench) repeatOn(s system, rounds int, inject fault, series *Series) {
	defer b.close(s)

	for len(series.Gaps) < rounds {
		r := b.startClient(s, len(series.Gaps), workload)
		b.sleep(rand.N(longestTimer))

		gap, resumed := inject(b, r)
		series.Gaps = append(series.Gaps, gap)
		s.nodes().Logf("round %d of %d: %s", len(series.Gaps), rounds, gap.Round(time.Millisecond))

		if !resumed {
			s.nodes().Logf("service did not resume")

			series.Outages++

			return
		}

		b.readBack(r, series)

		if err := b.within(rejoinTimeout, func(ctx context.Context) error { return rejoin(ctx, s) }); err != nil {
			s.nodes().Logf("the cluster did not recover: %v", err)

			series.Rebuilds++

			return
		}
	}
}

// rejoin powers on the machines that are off, and waits until the system is ready for the next fault.
func rejoin(ctx context.Context, s system) error {
	err := s.powerOn(ctx, slices.DeleteFunc(slices.Clone(s.nodes().Machines), (*lab.Machine).On)...)
	if err != nil {
		return err
	}

	return s.awaitReady(ctx)
}

// close checks the system's own guarantees, and powers it off.
func (b *bench) close(s system) {
	defer s.nodes().Close()

	for _, violation := range s.violations() {
		b.Error(violation)
	}

	if b.Failed() {
		fmt.Print(s.nodes().ConsoleTails())
	}
}

// startClient starts a client in a new directory, and waits until it is served.
func (b *bench) startClient(s system, number int, load lab.Load) round {
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()

	active, err := s.awaitActive(ctx)
	require.NoError(b, err)

	// Alternate, because a system may prefer one of the two as the next active node.
	others := s.nodes().Others(active)
	m, reader := s.nodes().Machine(others[number%2]), s.nodes().Machine(others[(number+1)%2])

	dir, err := s.mount(ctx, m)
	require.NoError(b, err)

	client, err := m.StartWorkload(ctx, fmt.Sprintf("%s/round-%d", dir, number), uint64(number), load)
	require.NoError(b, err)
	require.NoError(b, client.AwaitAcknowledged(ctx, time.Now(), servedOps))

	return round{system: s, active: active, reader: reader, client: client}
}

// readBack compares the client's history with what the reader finds, which has none of it cached.
func (b *bench) readBack(r round, series *Series) {
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()

	_, err := r.mount(ctx, r.reader)
	require.NoError(b, err)

	result, err := r.client.Check(ctx, r.reader)
	require.NoError(b, err)

	wrong := slices.Concat(result.Lost, result.Altered, result.Undone)
	if len(wrong) > 0 {
		r.nodes().Logf("%d operations were lost, such as %s", len(wrong), wrong[0])
	}

	if len(result.Failed) > 0 {
		r.nodes().Logf("%d operations failed, such as: %s", len(result.Failed), result.Failed[0].Err)
	}

	series.Acknowledged += result.Acknowledged
	series.Lost += len(wrong)
	series.Errors += result.Errors
}

// gapSince waits until the client is served again, stops it, and returns its longest wait since the fault began.
func (b *bench) gapSince(r round, began time.Time) (gap time.Duration, resumed bool) {
	err := b.within(outageTimeout, func(ctx context.Context) error { return r.client.AwaitAcknowledged(ctx, time.Now(), servedOps) })
	if err != nil {
		return time.Since(began), false
	}

	require.NoError(b, b.within(timeout, r.client.Stop))
	r.client.Seal()

	return history.GapAround(r.client.Ops(), began, time.Now()), true
}

func (b *bench) cutActive(r round) (time.Duration, bool) {
	return b.gapSince(r, r.nodes().PowerCut(r.active))
}

// cutAll cuts the power of all nodes, and returns the time from power-on to a serving master. The client's node goes
// last, so that its record ends with the last acknowledgement.
func (b *bench) cutAll(r round) (time.Duration, bool) {
	for _, m := range []*lab.Machine{r.active, r.reader, r.client.Machine()} {
		r.nodes().PowerCut(m)
	}

	r.client.Seal()

	began := time.Now()
	require.NoError(b, b.within(timeout, func(ctx context.Context) error { return r.powerOn(ctx, r.nodes().Machines...) }))

	err := b.within(rejoinTimeout, func(ctx context.Context) error {
		_, err := r.awaitActive(ctx)

		return err
	})

	return time.Since(began), err == nil
}

// within calls wait with a time limit. It fails the benchmark if the run was interrupted.
func (b *bench) within(limit time.Duration, wait func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(b.ctx, limit)
	defer cancel()

	err := wait(ctx)
	require.NoError(b, b.ctx.Err())

	return err
}

func (b *bench) sleep(d time.Duration) {
	_ = b.within(d, func(ctx context.Context) error { <-ctx.Done(); return nil })
}

// run runs a shell script on the machine, and returns its output.
func run(ctx context.Context, m *lab.Machine, script string) (string, error) {
	output, err := m.Command(ctx, "sh", "-ec", script).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("run %q on %s: %w: %s", script, m.Name, err, output)
	}

	return string(output), nil
}

// mustRun is run for a script that must succeed.
func (b *bench) mustRun(m *lab.Machine, script string) string {
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()

	output, err := run(ctx, m, script)
	require.NoError(b, err)

	return output
}
