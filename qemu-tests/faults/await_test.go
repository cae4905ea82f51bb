//go:build vm

package faults

import (
	"context"
	"slices"
	"strings"
	"time"

	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
)

// awaitServed waits until somebody serves.
func (r *run) awaitServed() {
	ctx, cancel := context.WithTimeout(r.ctx, settleTime)
	defer cancel()

	serving, err := r.cluster.AwaitServing(ctx, "")
	if err != nil {
		r.Fatalf("%v", err)
	}

	r.cluster.Logf("%s serves", serving.Name)
}

// awaitCompared waits until the replicas were found to be the same: see lab.Cluster.AwaitVerified.
func (r *run) awaitCompared() {
	ctx, cancel := context.WithTimeout(r.ctx, settleTime)
	defer cancel()

	if err := r.cluster.AwaitVerified(ctx, r.roles()[Serving]); err != nil {
		r.Fatalf("%v", err)
	}
}

// hurry the comparison of the replicas: see lab.FastVerifyCommand.
func (r *run) hurry() {
	ctx, cancel := context.WithTimeout(r.ctx, commandTime)
	defer cancel()

	_, _ = r.roles()[Serving].Console().Run(ctx, lab.FastVerifyCommand)
}

// awaitDiffered waits until they are found not to be.
func (r *run) awaitDiffered() {
	serving, marks := r.roles()[Serving], r.cluster.Marks()

	r.await("a difference", func() bool {
		r.hurry()

		return r.told("replication.differed", marks, serving)
	})
}

// writtenOps fill two blocks of 4 KiB of the changelog, at 70 bytes each.
const writtenOps = 120

// awaitWritten waits until so much was written to the replica that a disk which forgets it lacks whole blocks: one that is written
// to again while it is away it gets anyhow.
func (r *run) awaitWritten() {
	since := time.Now()

	r.await("enough changes", func() bool {
		changes := 0

		for _, op := range history.Since(r.ops(), since) {
			if op.Acknowledged() && slices.Contains([]history.Kind{history.Create, history.Rename, history.Unlink, history.Mkdir, history.Xattr}, op.Kind) {
				changes++
			}
		}

		return changes >= writtenOps
	})
}

// awaitComparing waits until DRBD compares the replicas, and some of them was.
func (r *run) awaitComparing() {
	console := r.roles()[Serving].Console()

	r.await("a comparison", func() bool {
		state, err := console.Run(r.ctx, "drbdsetup events2 --now meta")

		return err == nil && strings.Contains(state, "replication:Verify")
	})
	r.hurry()
	r.pass(comparingTime)
}

// comparingTime is for a part of the replica.
const comparingTime = 10 * time.Second

func (r *run) await(what string, there func() bool) {
	for deadline := time.Now().Add(settleTime); !there(); r.pass(time.Second) {
		if time.Now().After(deadline) {
			r.Fatalf("there was no sign of %s in %s", what, settleTime)
		}
	}
}
