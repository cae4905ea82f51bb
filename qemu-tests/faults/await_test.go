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

// awaitActive waits for an active node.
func (r *run) awaitActive() {
	ctx, cancel := context.WithTimeout(r.ctx, settleTimeout)
	defer cancel()

	serving, err := r.cluster.AwaitServing(ctx, "")
	if err != nil {
		r.Fatalf("%v", err)
	}

	r.cluster.Logf("%s is active", serving.Name)
}

// awaitVerified waits until an online verify has passed: see lab.Cluster.AwaitVerified.
func (r *run) awaitVerified() {
	ctx, cancel := context.WithTimeout(r.ctx, settleTimeout)
	defer cancel()

	if err := r.cluster.AwaitVerified(ctx, r.roles()[Active]); err != nil {
		r.Fatalf("%v", err)
	}
}

// speedUpVerify speeds up a running online verify: see lab.FastVerifyCommand.
func (r *run) speedUpVerify() {
	ctx, cancel := context.WithTimeout(r.ctx, commandTimeout)
	defer cancel()

	_, _ = r.roles()[Active].Console().Run(ctx, lab.FastVerifyCommand)
}

// awaitMismatch waits until an online verify finds a mismatch.
func (r *run) awaitMismatch() {
	serving, marks := r.roles()[Active], r.cluster.Marks()

	r.await("a verify mismatch", func() bool {
		r.speedUpVerify()

		return r.hasEvent("replication.differed", marks, serving)
	})
}

// writtenOps changes of 70 bytes each fill two 4 KiB blocks of the changelog.
const writtenOps = 120

// awaitWrites waits for enough changes that a disk which loses them lacks whole blocks. A block that is written again
// while the replica is disconnected is resynced anyway.
func (r *run) awaitWrites() {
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

// awaitVerifying waits until an online verify is running and has covered part of the replica.
func (r *run) awaitVerifying() {
	console := r.roles()[Active].Console()

	r.await("an online verify", func() bool {
		state, err := console.Run(r.ctx, "drbdsetup events2 --now meta")

		return err == nil && strings.Contains(state, "replication:Verify")
	})
	r.speedUpVerify()
	r.sleep(partialVerifyTime)
}

// partialVerifyTime is long enough to verify part of the replica.
const partialVerifyTime = 10 * time.Second

func (r *run) await(what string, condition func() bool) {
	for deadline := time.Now().Add(settleTimeout); !condition(); r.sleep(time.Second) {
		if time.Now().After(deadline) {
			r.Fatalf("timed out waiting for %s after %s", what, settleTimeout)
		}
	}
}
