//go:build vm

package faults

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"antler/qemu-tests/lab"
)

// verifyTimeout allows for reading both replicas twice, because antlerd may already be running an online verify.
const verifyTimeout = 8 * time.Minute

// copiesTimeout is the time that MooseFS has to replicate missing chunk copies. It starts five minutes after a
// chunkserver is lost (docs/limits.md).
const copiesTimeout = 8 * time.Minute

// check is the final check: the cluster has recovered, every response to a client was correct, there were never two
// masters, DRBD's replicas are identical, and every replica can serve.
func (r *run) check(name, promise string) {
	r.activity = promise
	r.settle("all rounds")

	result := lab.Case{Name: name, Promise: promise, Figures: map[string]any{
		"seed": r.seed, "rounds": r.rounds, "duration_s": int(time.Since(r.began).Seconds()), "meta_version": r.version,
	}}

	r.stopClients()
	suspects := r.readBack(result.Figures)
	r.checkInvariants(result.Figures)
	r.checkTypicalGaps(result.Figures)

	if err := r.verify(result.Figures); err != nil {
		r.Errorf("%v", err)
	}

	r.awaitCopies(result.Figures)
	r.readAgain(suspects)
	r.checkOnStandby()

	r.add(result)
}

// checkInvariants checks that there were never two masters, two mounts of the metadata or two owners of the floating
// address, and that no kernel crashed.
func (r *run) checkInvariants(figures map[string]any) {
	for _, problem := range slices.Concat(r.cluster.MasterOverlaps(), r.cluster.OwnerOverlaps()) {
		r.failOnce("mutual exclusion violated: " + problem)
	}

	for _, fault := range r.cluster.KernelFaults() {
		r.failOnce("kernel fault: " + fault)
	}

	// A late stop is not a failure: a killed antlerd cannot stop the master in time.
	late := r.cluster.LateStops()
	figures["late_stops"] = len(late)

	for _, stop := range late {
		r.cluster.Logf("late stop: %s", stop)
	}
}

// failOnce reports a failure only once, although every later check finds it again.
func (r *run) failOnce(failure string) {
	if !slices.Contains(r.reported, failure) {
		r.reported = append(r.reported, failure)
		r.Errorf("%s", failure)
	}
}

// checkOnStandby switches over to each other metadata node and reads everything back from its replica.
func (r *run) checkOnStandby() {
	first := r.roles()[Active]

	for _, target := range r.cluster.MetadataNodes() {
		if target == first {
			continue
		}

		if err := r.activate(target); err != nil {
			r.Errorf("final switchover: %v", err)

			return
		}

		r.cluster.Logf("%s is active: reading everything back again", target.Name)
		r.readAgain(r.clients())
	}
}

// awaitCopies waits until MooseFS has restored all chunk copies without operator action.
func (r *run) awaitCopies(figures map[string]any) {
	ctx, cancel := context.WithTimeout(r.ctx, copiesTimeout)
	defer cancel()

	began := time.Now()

	if err := r.cluster.AwaitCopies(ctx); err != nil {
		r.Errorf("%v", err)
	}

	figures["copies_whole_after_s"] = int(time.Since(began).Seconds())
}

// verify runs a DRBD online verify of both replicas, regardless of antlerd's own results.
func (r *run) verify(figures map[string]any) error {
	switch {
	case r.setup.Raft:
		return nil
	case r.drbd9:
		return r.verify9()
	}

	ctx, cancel := context.WithTimeout(r.ctx, verifyTimeout)
	defer cancel()

	console := r.roles()[Active].Console()

	// antlerd may be running its own, slow verify. Speed it up, and retry until this one starts.
	_, err := console.Run(ctx, "until "+verifyCommand(r.active)+"; do "+lab.FastVerifyCommand+"; sleep 5; done; "+lab.FastVerifyCommand)
	if err != nil {
		return fmt.Errorf("online verify: %w", err)
	}

	state := "replication:Verify"

	for strings.Contains(state, "replication:Verify") {
		r.sleep(2 * time.Second)

		state, err = console.Run(ctx, "drbdsetup events2 --now --statistics meta")
		if err != nil {
			return fmt.Errorf("online verify: %w", err)
		}
	}

	if !strings.Contains(state, "out-of-sync:0") || !strings.Contains(state, "connection:Connected") {
		return fmt.Errorf("the replicas differ: %s", state)
	}

	// An aborted verify leaves the same state as one that passed.
	r.awaitVerified()

	return r.checkMismatches(figures)
}

// checkMismatches compares the number of mismatches that antlerd found with the number of times that a disk lost
// writes.
func (r *run) checkMismatches(figures map[string]any) error {
	mismatches := 0

	for _, event := range r.cluster.EventsSince(nil, r.began) {
		// The consoles contain all events since they were opened.
		if event.Kind == "replication.differed" && !event.Time.Before(r.mismatchesSince) {
			r.cluster.Logf("%s: %s", event.Node, event.Message)

			mismatches++
		}
	}

	figures["replicas"], figures["replicas_differed"] = "equal", mismatches

	if mismatches < r.requiredMismatches || mismatches > r.requiredMismatches+r.optionalMismatches {
		return fmt.Errorf("online verify found %d mismatches, want %d for disks that lost writes, and up to %d more",
			mismatches, r.requiredMismatches, r.optionalMismatches)
	}

	return nil
}
