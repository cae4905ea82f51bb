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

// compareTime is for reading both replicas twice: antlerd may be at it already.
const compareTime = 8 * time.Minute

// copiesTime is for MooseFS to make the copies that are missing: it begins five
// minutes after a chunkserver was lost (services/metadata/settings.go).
const copiesTime = 8 * time.Minute

// check is what counts in the end: the cluster healed, nothing that a client was
// told is untrue, never two masters, and both replicas hold the same and can be served from.
func (r *run) check(name, promise string) {
	r.doing = promise
	r.settle("everything")

	result := lab.Case{Name: name, Promise: promise, Figures: map[string]any{
		"seed": r.seed, "rounds": r.rounds, "duration_s": int(time.Since(r.began).Seconds()), "meta_version": r.version,
	}}

	r.stopClients()
	suspects := r.readBack(result.Figures)
	r.neverTwo(result.Figures)
	r.promptly(result.Figures)

	if err := r.verify(result.Figures); err != nil {
		r.Errorf("%v", err)
	}

	r.fullGoals(result.Figures)
	r.readAgain(suspects)
	r.otherSide()

	r.add(result)
}

// neverTwo masters, mounts of the metadata or owners of the address, and no dead kernels.
func (r *run) neverTwo(figures map[string]any) {
	for _, problem := range slices.Concat(r.cluster.MasterOverlaps(), r.cluster.OwnerOverlaps()) {
		r.once("two at the same time: " + problem)
	}

	for _, fault := range r.cluster.KernelFaults() {
		r.once("a kernel died: " + fault)
	}

	// No failure: with antlerd killed nobody is there to stop the master in time.
	late := r.cluster.LateStops()
	figures["late_stops"] = len(late)

	for _, stop := range late {
		r.cluster.Logf("late: %s", stop)
	}
}

// once tells a failure that is found again at each check from then on.
func (r *run) once(failure string) {
	if !slices.Contains(r.known, failure) {
		r.known = append(r.known, failure)
		r.Errorf("%s", failure)
	}
}

// otherSide has the other replica serve, and reads all back from what it has.
func (r *run) otherSide() {
	ctx, cancel := context.WithTimeout(r.ctx, settleTime)
	defer cancel()

	target := r.roles()[Standby]

	// Not after another comparison: what is read tells.
	err := r.cluster.SwitchoverNow(ctx, r.cluster.Machine("n3"), target.Name)
	if err != nil {
		r.Errorf("at last: %v", err)

		return
	}

	r.cluster.Logf("%s serves: all is read again", target.Name)
	r.readAgain(r.clients())
}

// fullGoals waits until MooseFS has made all copies again, with no hand.
func (r *run) fullGoals(figures map[string]any) {
	ctx, cancel := context.WithTimeout(r.ctx, copiesTime)
	defer cancel()

	began := time.Now()

	if err := r.cluster.AwaitCopies(ctx); err != nil {
		r.Errorf("%v", err)
	}

	figures["copies_whole_after_s"] = int(time.Since(began).Seconds())
}

// verify has DRBD compare the replicas block by block, whatever antlerd has found.
func (r *run) verify(figures map[string]any) error {
	ctx, cancel := context.WithTimeout(r.ctx, compareTime)
	defer cancel()

	console := r.roles()[Serving].Console()

	// Antlerd may be at it, and takes its time.
	_, err := console.Run(ctx, "until "+compare(r.serving)+"; do "+lab.FastVerifyCommand+"; sleep 5; done; "+lab.FastVerifyCommand)
	if err != nil {
		return fmt.Errorf("compare the replicas: %w", err)
	}

	state := "replication:Verify"

	for strings.Contains(state, "replication:Verify") {
		r.pass(2 * time.Second)

		state, err = console.Run(ctx, "drbdsetup events2 --now --statistics meta")
		if err != nil {
			return fmt.Errorf("compare the replicas: %w", err)
		}
	}

	if !strings.Contains(state, "out-of-sync:0") || !strings.Contains(state, "connection:Connected") {
		return fmt.Errorf("the replicas differ: %s", state)
	}

	// One that was broken off leaves the same state.
	r.awaitCompared()

	return r.differed(figures)
}

// differed holds what antlerd has found against how often a disk forgot something.
func (r *run) differed(figures map[string]any) error {
	differed := 0

	for _, event := range r.cluster.EventsSince(nil, r.began) {
		// Consoles tell from their beginning on.
		if event.Kind == "replication.differed" && !event.Time.Before(r.liesFrom) {
			r.cluster.Logf("%s: %s", event.Node, event.Message)

			differed++
		}
	}

	figures["replicas"], figures["replicas_differed"] = "equal", differed

	if differed < r.lies || differed > r.lies+r.mayLie {
		return fmt.Errorf("the replicas were found to differ %d times, and a disk had forgotten something %d times, and may have %d times",
			differed, r.lies, r.mayLie)
	}

	return nil
}
