package replication

import (
	"fmt"
	"time"

	"go.uber.org/zap"

	"antler/api/events"
	"antler/api/resources"
	"antler/services/replication/drbd"
)

// finish records the outcome of a step.
func (r *reconciler) finish(out outcome) {
	r.cancelStep()
	r.current = stepNone

	// Record this result even if the command failed or was canceled: the disconnect makes the quorum outdate the peer,
	// which changes the spec.
	if out.disconnected {
		r.recordVerifyResult(out.measured, true)
	}

	if out.err != nil {
		r.fail(out)

		return
	}

	delete(r.failures, out.step)
	delete(r.notBefore, out.step)

	if r.failedStep == out.step {
		r.stepErr, r.failedStep = nil, stepNone
	}

	switch out.step {
	case stepInspect:
		r.inspection = out.inspection
		r.inspection.consent = out.spec.ConsentID
		r.inspectAt = time.Now().Add(stepInspect.retryDelay(0))
	case stepCreate:
		r.inspection = inspection{phase: resources.ReplicaPhaseDown, consent: out.spec.ConsentID}
		r.Events.Emit(events.ReplicationCreated, out.spec.Epoch, "replica created on "+out.spec.Device)
	case stepUp, stepReattach:
		r.aborted = r.aborted && !r.drbd.IsDRBD9()
		r.config = r.configOnDisk()
		// Wait for the kernel's events. It may report the resource before its connection, and before both the intended
		// teardown of a reattach.
		for _, step := range []step{stepUp, stepReattach, stepInspect, stepConnect} {
			r.notBefore[step] = time.Now().Add(stepUp.retryDelay(0))
		}
	case stepRetire:
		r.aborted = false
		r.notBefore[stepRetire] = time.Now().Add(stepRetire.retryDelay(0))
	case stepMeasure:
		r.syncPercent = out.measured.SyncPercent()
		r.notBefore[stepMeasure] = time.Now().Add(stepMeasure.retryDelay(0))
	case stepVerifyResult:
		if !out.disconnected {
			r.recordVerifyResult(out.measured, false)
		}
	case stepConnect, stepVerify, stepSkipInitialSync, stepForcePrimary, stepPromote, stepDemote, stepAbortIO, stepFencePeer, stepRequireBoth, stepDiscard:
		// Wait for the kernel's event. Until it arrives, nextStep would choose the same step again.
		r.notBefore[out.step] = time.Now().Add(out.step.retryDelay(0))
	}

	if (out.step == stepConnect || out.step == stepDiscard) && r.kernel.SplitBrain && !out.spec.PeerDiscards && r.drbd.IsDRBD9() {
		r.notBefore[out.step] = time.Now().Add(splitBrainRetry)
	}
}

// fail schedules the retry of a failed step and records its error for the status.
func (r *reconciler) fail(out outcome) {
	r.failures[out.step]++
	r.notBefore[out.step] = time.Now().Add(out.step.retryDelay(r.failures[out.step]))

	// A step that was canceled because it is no longer wanted is not an error.
	if !out.step.stillWanted(&out.spec, r.spec) {
		return
	}

	// The device is often held open briefly. Report that only after two seconds of retries.
	if out.step == stepDemote && drbd.IsRefused(out.err, drbd.RefusedHeldOpen) && r.failures[stepDemote] < 20 {
		return
	}

	r.logger.Warn("replica: step failed", zap.String("step", string(out.step)), zap.Error(out.err))
	r.stepErr, r.failedStep = fmt.Errorf("%s: %w", out.step, out.err), out.step

	if out.step == stepPromote {
		r.failedEpoch = out.spec.Epoch
	}

	// Inspect the device again before the next write to it.
	if out.step == stepCreate || out.step == stepUp {
		r.inspection.invalidate()
	}
}
