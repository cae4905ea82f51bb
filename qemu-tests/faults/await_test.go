//go:build vm

package faults

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
)

// awaitRecovery waits until the cluster has settled. If a machine has reset itself, it allows for a boot too. The only
// operator action is the replacement of a store that the round has damaged, if the status asks for it.
func (r *run) awaitRecovery() error {
	await := func(timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(r.ctx, timeout)
		defer cancel()

		if r.damaged == nil {
			return r.cluster.AwaitSettled(ctx)
		}

		replaced, err := r.cluster.AwaitSettledReplacing(ctx, r.damaged)
		r.damaged, r.replaced = nil, r.replaced || replaced

		return err
	}

	err := await(settleTimeout)
	if errors.Is(err, context.DeadlineExceeded) && slices.ContainsFunc(r.cluster.EventsSince(r.settledMarks, time.Now()), isReset) {
		return await(bootTimeout)
	}

	return err
}

func isReset(event lab.Event) bool { return event.Kind == "lab.reset" }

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

// awaitSuccessor waits until either follower emits the event, and makes that one the round's Follower. The plan cannot
// know which of them takes over.
func (r *run) awaitSuccessor(roles map[Role]*lab.Machine, marks map[string]int, kind string) {
	ctx, cancel := context.WithTimeout(r.ctx, bootTimeout)
	defer cancel()

	emitted := make(chan *lab.Machine, 2)

	for _, m := range []*lab.Machine{roles[Follower], roles[OtherFollower]} {
		go func() {
			if lab.AwaitEvent(ctx, m, marks[m.Name], kind) == nil {
				emitted <- m
			}
		}()
	}

	select {
	case <-ctx.Done():
		r.Fatalf("wait for event %s on a follower: %v", kind, ctx.Err())
	case m := <-emitted:
		if m != roles[Follower] {
			roles[Follower], roles[OtherFollower] = m, roles[Follower]
		}
	}
}

// activate switches over to the machine, unless it is active. It does not wait for an online verify.
func (r *run) activate(m *lab.Machine) error {
	ctx, cancel := context.WithTimeout(r.ctx, settleTimeout)
	defer cancel()

	if r.roles()[Active] == m {
		return nil
	}

	return r.cluster.SwitchoverNow(ctx, r.cluster.Machine("n3"), m.Name)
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
