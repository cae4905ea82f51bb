package operations

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	antlerv1 "antler/api/antler/v1"
	"antler/api/reasons"
	"antler/api/resources"
	"antler/services/eventlog"
	"antler/services/health"
	"antler/services/operations/apierror"
)

const (
	// transitionTimeout limits a transition, even if the caller sets no deadline.
	transitionTimeout = 2 * time.Minute
	// restoreHintTimeout limits the search for a restore source to suggest. Some nodes may be permanently down.
	restoreHintTimeout = 5 * time.Second
)

// transition follows a switchover, forced failover or restore until the target is active.
type transition struct {
	runner *Runner
	// operation is the prefix of error messages.
	operation string
	target    string
	// before is the authority's state at the start.
	before resources.AuthorityStatusSpec
	start  time.Time
	send   func(*antlerv1.Progress) error
	// targetSeen is set once the switchover request has appeared in this node's copy of the replicated state.
	targetSeen bool
	// forced means that the operator chose the target because no other node can become active.
	forced bool
}

func (r *Runner) newTransition(operation, target string, view health.View, send func(*antlerv1.Progress) error) *transition {
	return &transition{runner: r, operation: operation, target: target, before: view.Authority, start: r.options.Now(), send: send}
}

// run calls propose, and streams the cluster's events until the target is active or the transition has failed.
func (t *transition) run(ctx context.Context, propose func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, transitionTimeout)
	defer cancel()

	changes, err := t.watchChanges(ctx)
	if err != nil {
		return err
	}

	events := make(chan eventlog.Event, eventlog.Capacity)

	go func() {
		_ = t.runner.options.Cluster.WatchEvents(ctx, eventlog.Query{Since: t.start, Follow: true}, func(event eventlog.Event) error {
			select {
			case events <- event:
			case <-ctx.Done():
			}

			return ctx.Err()
		})
	}()

	proposed := make(chan error, 1)

	go func() { proposed <- propose(ctx) }()

	return t.follow(ctx, changes, events, proposed)
}

func (t *transition) follow(ctx context.Context, changes <-chan state.Event, events <-chan eventlog.Event, proposed <-chan error) error {
	committed := false

	// Events are held back until the command is committed: they would look like progress of a rejected command.
	var progress <-chan eventlog.Event

	for {
		select {
		case <-ctx.Done():
			return t.timeoutError(ctx)
		case event := <-progress:
			err := t.send(&antlerv1.Progress{Event: event.Proto(), Elapsed: t.elapsed()})
			if err != nil {
				return err
			}

			continue
		case err := <-proposed:
			if err != nil {
				return apierror.Wrap(err, t.operation)
			}

			committed, progress = true, events
		case <-changes:
		}

		if !committed {
			continue
		}

		view, err := t.runner.view(ctx, t.operation)
		if err != nil {
			return err
		}

		done, err := t.outcome(ctx, view)
		if err != nil {
			return err
		}

		if done {
			return t.sendDone(view)
		}
	}
}

// outcome reports whether the transition has completed, or returns the error with which it failed.
func (t *transition) outcome(ctx context.Context, view health.View) (bool, error) {
	if view.Authority.Epoch <= t.before.Epoch {
		return false, t.checkAbandoned(view)
	}

	if view.IsActive(t.target) {
		return true, nil
	}

	release, found := view.Authority.GiveUps[t.target]
	if found && release.Failed && release.Epoch > t.before.Epoch {
		hint := "`antlerctl status` shows which node is active now"
		if t.forced {
			hint = t.restoreHint(ctx)
		}

		return false, apierror.New(codes.Aborted, reasons.TargetFailed,
			fmt.Sprintf("%s: the target failed to become active: %s", t.operation, release.Reason), hint)
	}

	return false, nil
}

// restoreHint returns the command to run after a forced transition has failed. That command changes nothing.
func (t *transition) restoreHint(ctx context.Context) string {
	const listSources = "antlerctl metadata sources"

	if t.runner.options.Metadata == nil {
		return listSources
	}

	ctx, cancel := context.WithTimeout(ctx, restoreHintTimeout)
	defer cancel()

	list, err := t.runner.ListSources(ctx, &antlerv1.ListSourcesRequest{})
	if err != nil {
		return listSources
	}

	for _, source := range list.GetSources() {
		if source.GetVersion() > 0 && (list.GetServedId() == 0 || source.GetMetadataId() == list.GetServedId()) {
			return fmt.Sprintf("antlerctl metadata restore %s --target %s   # has version %d, the cluster served %d; this dry run shows what would be lost",
				source.GetName(), t.target, source.GetVersion(), list.GetServedVersion())
		}
	}

	return listSources
}

// checkAbandoned returns an error if the leader has cleared the switchover request because the holder did not step down
// in time.
func (t *transition) checkAbandoned(view health.View) error {
	pending, holder := view.Authority.Target == t.target, view.Authority.Holder
	t.targetSeen = t.targetSeen || pending

	if !t.targetSeen || pending || holder != t.before.Holder {
		return nil
	}

	return apierror.New(codes.Aborted, reasons.NotReleased,
		fmt.Sprintf("%s: %s did not step down in time and remains active", t.operation, holder),
		fmt.Sprintf("see `antlerctl events` and `antlerctl logs mfsmaster -n %s`", holder))
}

func (t *transition) sendDone(view health.View) error {
	return t.send(&antlerv1.Progress{Elapsed: t.elapsed(), Done: true, Node: t.target, Epoch: view.Authority.Epoch})
}

func (t *transition) elapsed() *durationpb.Duration {
	return durationpb.New(t.runner.options.Now().Sub(t.start))
}

// timeoutError reports how far the transition had come when ctx was done.
func (t *transition) timeoutError(ctx context.Context) error {
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return apierror.Wrap(ctx.Err(), t.operation)
	}

	// Reading the view needs no deadline: it is in memory.
	view, err := t.runner.view(context.WithoutCancel(ctx), t.operation)
	if err != nil {
		return err
	}

	progress := "no node holds the epoch"
	if holder := view.Authority.Holder; holder != "" {
		progress = fmt.Sprintf("%s holds epoch %d (master phase: %s)", holder, view.Authority.Epoch, orNone(view.Reports[holder].Report.Master.Phase))
	}

	return apierror.New(codes.DeadlineExceeded, reasons.NotYet, fmt.Sprintf("%s: timed out: %s", t.operation, progress),
		"the operation may still complete: watch `antlerctl events -f`")
}

// watchChanges watches the resources that determine the active node, until ctx is done.
func (t *transition) watchChanges(ctx context.Context) (<-chan state.Event, error) {
	out := make(chan state.Event, 16)

	for _, typ := range []resource.Type{resources.AuthorityStatusType, resources.NodeReportType, resources.MasterStatusType} {
		kind := resource.NewMetadata(resources.Namespace, typ, "", resource.VersionUndefined)

		err := t.runner.options.State.WatchKind(ctx, kind, out)
		if err != nil {
			return nil, apierror.Wrap(fmt.Errorf("watch %s: %w", typ, err), t.operation)
		}
	}

	return out, nil
}
