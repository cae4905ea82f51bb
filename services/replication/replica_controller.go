package replication

import (
	"context"
	"os"
	"sync"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"go.uber.org/zap"

	"antler/api/events"
	"antler/api/resources"
	"antler/services/host/command"
	"antler/services/replication/drbd"
	"antler/services/timing"
)

// ReplicaController reconciles the local replica with ReplicaSpec, and reports ReplicaStatus.
type ReplicaController struct {
	// Node is this node's name.
	Node   string
	Runner command.Runner
	Device Device
	Fencer Fencer
	// Saver saves the metadata of a replica before its changes are discarded.
	Saver  Saver
	Events events.Emitter
	Timing timing.Timing
	// These are drbd.ConfigPath, MarkerPath, AbortFlagPath, DiskLostFlagPath and VerifiedFlagPath, except in tests.
	Config, Marker, AbortFlag, DiskLostFlag, VerifiedFlag string
	// Module is the DRBD kernel module.
	Module *drbd.Module
	// Handler answers DRBD's fence-peer handler.
	Handler Handler
	// HelperRunning reports whether the kernel is waiting for the fence-peer handler. See drbd.HelperThreads.
	HelperRunning func() (bool, error)
	// SelfFence resets this node.
	SelfFence func(reason string) error
}

// Handler answers DRBD's fence-peer handler. HandlerServer implements it.
type Handler interface {
	// Fencing reports whether a request is in progress.
	Fencing() bool
	// SetRefusing with true refuses the requests in progress and all new ones, until it is called with false.
	SetRefusing(refuse bool)
	// SetSecondary sets whether the replica is known to be in the secondary role.
	SetSecondary(secondary bool)
}

// Name implements controller.Controller.
func (*ReplicaController) Name() string { return "replication.ReplicaController" }

// Inputs implements controller.Controller.
func (*ReplicaController) Inputs() []controller.Input {
	return []controller.Input{resources.Input(resources.ReplicaSpecType, resources.ReplicaSpecID)}
}

// Outputs implements controller.Controller.
func (*ReplicaController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.ReplicaStatusType, Kind: controller.OutputExclusive}}
}

// Run implements controller.Controller.
func (c *ReplicaController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	ctx, cancel := context.WithCancel(ctx)

	rec := &reconciler{
		ReplicaController: c,
		logger:            logger,
		watcher:           drbd.NewWatcher(),
		done:              make(chan outcome, 1),
		failures:          map[step]int{},
		notBefore:         map[step]time.Time{},
		diskLostFlag:      flagFile{c.DiskLostFlag},
		verify:            verifyState{verifiedFlag: flagFile{c.VerifiedFlag}, delay: c.Timing.VerifyDelay, interval: c.Timing.VerifyInterval},
	}
	rec.executor = executor{
		drbd:          drbd.Driver{Runner: c.Runner, Config: c.Config, Node: c.Node, Module: c.Module},
		inspector:     inspector{device: c.Device, runner: c.Runner, marker: markerFile{c.Marker}},
		abortFlag:     flagFile{c.AbortFlag},
		verifiedFlag:  flagFile{c.VerifiedFlag},
		fencer:        c.Fencer,
		saver:         c.Saver,
		timing:        c.Timing,
		helperRunning: c.HelperRunning,
	}

	defer rec.running.Wait()
	defer cancel()

	rec.running.Go(func() { rec.watcher.Run(ctx, rec.drbd, logger) })

	// Restore the state that a previous antlerd left in the flag files.
	rec.diskLostFlagged = rec.diskLostFlag.mayBeSet()
	rec.diskLost = rec.diskLostFlagged

	if rec.abortFlag.mayBeSet() {
		rec.beginAbort()
	}

	for {
		var timer <-chan time.Time
		if rec.requeueAfter > 0 {
			timer = time.After(rec.requeueAfter)
		}

		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-rec.watcher.Changed():
		case out := <-rec.done:
			rec.finish(out)
		case <-timer:
		}

		spec, err := resources.Read[*resources.ReplicaSpec](ctx, r, resources.ReplicaSpecID)
		if err != nil {
			return err
		}

		rec.spec = nil
		if spec != nil {
			rec.spec = new(spec.TypedSpec().DeepCopy())
		}

		rec.reconcile(ctx)

		err = rec.writeStatus(ctx, r)
		if err != nil {
			return err
		}

		r.ResetRestartBackoff()
	}
}

// reconciler is the state of a running ReplicaController. Only the controller's goroutine modifies it. Steps and the
// watcher run concurrently, and report through channels.
type reconciler struct {
	*ReplicaController
	executor

	logger  *zap.Logger
	watcher *drbd.Watcher
	running sync.WaitGroup

	spec       *resources.ReplicaSpecSpec
	kernel     drbd.State
	inspection inspection
	// inspectAt is the time of the next device inspection.
	inspectAt time.Time
	// config is the configuration last applied to the kernel.
	config string
	// aborted is true from the I/O abort at abortedAt until the disk is reattached. diskLost is true after a disk
	// failure.
	aborted, diskLost bool
	abortedAt         time.Time
	// diskLostFlag persists diskLost, and diskLostFlagged is the value that it holds.
	diskLostFlag    flagFile
	diskLostFlagged bool
	// reachedRole is the role reached in epoch. failedEpoch is the epoch in which promotion failed.
	reachedRole        resources.ReplicaRole
	epoch, failedEpoch uint64
	// syncPercent is the last measured resync progress.
	syncPercent float64
	verify      verifyState

	// current is the running step, and startSpec the spec that it started with. cancelStep cancels it, and done
	// delivers its outcome.
	current    step
	cancelStep context.CancelFunc
	startSpec  resources.ReplicaSpecSpec
	done       chan outcome
	// requeueAfter is the delay until the next reconcile; 0 waits for an event.
	requeueAfter time.Duration
	failures     map[step]int
	notBefore    map[step]time.Time
	// stepErr is the error of failedStep, the last step that failed.
	stepErr    error
	failedStep step
}

// reconcile processes the kernel's latest state and starts the next step.
func (r *reconciler) reconcile(ctx context.Context) {
	before := r.kernel
	r.kernel = r.watcher.State()
	r.emitChanges(before, r.kernel)

	if before.Suspended != "" && r.kernel.Suspended == "" {
		r.drbd.Module.NoteResumed()
	}

	r.endAbortIfAttached()
	r.trackDiskLoss()
	r.updateHandlerRefusal()
	r.Handler.SetSecondary(r.kernel.Role == resources.RoleSecondary)
	r.recordProgress()

	now := time.Now()

	r.verify.observe(before, r.kernel, now)

	// If the resource is gone, the next disk to be attached may be a different one.
	if r.verify.overwritten(r.kernel) || r.kernel.Known && !r.kernel.Exists {
		r.logVerifiedFlagError(r.verifiedFlag.clear())
	}

	r.requeueAfter = sooner(r.untilReattachDeadline(), r.verify.untilDue(now))
	r.scheduleInspection()
	r.selfFenceIfStuck()

	chosen := nextStep(r.planInput())
	r.clearResolvedError(chosen)

	// Begin the abort now, not when its step starts: the running step may hang.
	if chosen == stepAbortIO && !r.diskLost {
		r.beginAbort()
	}

	if r.current != stepNone {
		if !r.current.stillWanted(&r.startSpec, r.spec) || (chosen == stepAbortIO && r.current != stepAbortIO) {
			r.cancelStep()
		}

		return
	}

	if chosen == stepNone {
		// No event signals the end of the handler's request, so poll for it.
		if r.kernel.IsStandAlone() && r.Handler.Fencing() {
			r.requeueAfter = sooner(r.requeueAfter, stepConnect.retryDelay(0))
		}

		if r.awaitsDevice() {
			r.requeueAfter = sooner(r.requeueAfter, max(time.Millisecond, r.inspectAt.Sub(now)))
		}

		return
	}

	if at := r.notBefore[chosen]; now.Before(at) {
		r.requeueAfter = sooner(r.requeueAfter, at.Sub(now))

		return
	}

	r.start(ctx, chosen)
}

// awaitsDevice reports whether the device has been inspected but is not attached. An operator may still connect, wipe
// or write to it.
func (r *reconciler) awaitsDevice() bool {
	return r.spec != nil && r.kernel.Known && !r.kernel.Exists && r.inspection.phase != resources.ReplicaPhaseUnknown
}

// scheduleInspection makes such a device be inspected periodically.
func (r *reconciler) scheduleInspection() {
	if r.awaitsDevice() && r.current == stepNone && !time.Now().Before(r.inspectAt) {
		r.inspection.invalidate()
	}
}

// clearResolvedError drops the error of a step that is no longer needed.
func (r *reconciler) clearResolvedError(chosen step) {
	promotionFailed := r.failedStep == stepPromote && r.spec != nil && r.failedEpoch == r.spec.Epoch

	if chosen != r.failedStep && chosen != stepInspect && !promotionFailed {
		r.stepErr, r.failedStep = nil, stepNone
	}
}

// recordProgress records the role, epoch and configuration that the replica has reached.
func (r *reconciler) recordProgress() {
	if r.spec == nil {
		return
	}

	// DRBD reports the primary role before it allows writes. The promotion is complete only when its command returns.
	promoting := r.current == stepPromote || r.current == stepForcePrimary

	if r.kernel.Exists && r.kernel.Role == r.spec.Role && !promoting && !unmirrored(r.spec, r.kernel) {
		r.reachedRole, r.epoch = r.spec.Role, r.spec.Epoch
	}

	if r.spec.Role == resources.RoleSecondary {
		r.failedEpoch = 0
	}

	if r.kernel.Exists && r.config == "" {
		r.config = r.configOnDisk()
	}

	if !r.kernel.Exists {
		r.config = ""
	}
}

// configOnDisk returns the configuration last applied, possibly by a previous antlerd, or "" if it cannot be read.
func (r *reconciler) configOnDisk() string {
	content, err := os.ReadFile(r.Config)
	if err != nil {
		return ""
	}

	return string(content)
}

func (r *reconciler) planInput() planInput {
	in := planInput{
		spec: r.spec, kernel: r.kernel, inspection: r.inspection,
		aborted: r.aborted, diskLost: r.diskLost, failedEpoch: r.failedEpoch, fencing: r.Handler.Fencing(),
		drbd9: r.drbd.IsDRBD9(),
	}

	if r.spec == nil {
		return in
	}

	in.verifyDue = r.verify.isDue(time.Now()) && !in.drbd9
	in.verifyFinished = r.kernel.Verifies > r.verify.handled && !in.drbd9

	content, err := r.drbd.RenderConfig(*r.spec, r.Timing)
	in.staleConfig = err == nil && r.kernel.Exists && content != r.config

	return in
}

func (r *reconciler) start(ctx context.Context, chosen step) {
	ctx, r.cancelStep = context.WithCancel(ctx)
	r.current, r.startSpec = chosen, *r.spec

	r.verify.reading = r.kernel.Verifies

	spec := *r.spec

	r.logger.Log(chosen.logLevel(), "replica: starting step", zap.String("step", string(chosen)))
	r.running.Go(func() { r.done <- r.runStep(ctx, chosen, spec, r.watcher.State) })
}
