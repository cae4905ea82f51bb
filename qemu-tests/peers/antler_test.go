//go:build vm

package peers

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/qemu-tests/lab"
)

// antler is a cluster with the raft engine and the product's defaults.
type antler struct{ *lab.Booted }

// antler returns a function that boots Antler with that many files.
func (b *bench) antler(files int) func() system {
	return func() system { return b.bootAntler(files) }
}

func (b *bench) bootAntler(files int) antler {
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()

	image, err := lab.SelectedImage(root)
	require.NoError(b, err)

	booted, err := lab.Boot(ctx, b.options(image))
	if booted != nil {
		b.Cleanup(booted.Close)
	}

	require.NoError(b, err)

	a := antler{booted}
	require.NoError(b, a.Fill(ctx, files))
	require.NoError(b, a.awaitReady(ctx))

	return a
}

// options are the same for every system.
func (b *bench) options(image lab.Image) lab.Options {
	return lab.Options{Dir: root + "lab/peers", Image: image, Seed: 1, Progress: os.Stdout, DiskFaults: b.flushTime > 0}
}

func (a antler) nodes() *lab.Cluster { return a.Cluster }

func (a antler) powerOn(ctx context.Context, machines ...*lab.Machine) error {
	return a.PowerOn(ctx, machines...)
}

func (a antler) awaitActive(ctx context.Context) (*lab.Machine, error) {
	return a.AwaitServing(ctx, "")
}

func (a antler) awaitReady(ctx context.Context) error {
	if err := a.AwaitSettled(ctx); err != nil {
		return err
	}

	return a.AwaitStatus(ctx, "a ready follower on each other node", func(status *antlerv1.ClusterStatus) bool {
		return !slices.ContainsFunc(status.GetNodes(), func(node *antlerv1.NodeStatus) bool {
			return !node.GetServing() && node.GetFollower().GetPhase() != "ready"
		})
	})
}

func (a antler) mount(ctx context.Context, m *lab.Machine) (string, error) {
	_, err := run(ctx, m, "until [ -d "+a.Volume+" ]; do sleep 0.1; done")

	return a.Volume, err
}

func (a antler) violations() []string { return slices.Concat(a.MasterOverlaps(), a.OwnerOverlaps()) }

// switchOver lets Antler choose the next active node.
func (b *bench) switchOver(r round) (time.Duration, bool) {
	began := time.Now()
	require.NoError(b, b.within(timeout, func(ctx context.Context) error { return r.nodes().Switchover(ctx, r.reader, "") }))

	return b.gapSince(r, began)
}

func (b *bench) killMaster(r round) (time.Duration, bool) {
	began := time.Now()
	b.mustRun(r.active, lab.SignalMaster("KILL"))

	return b.gapSince(r, began)
}
