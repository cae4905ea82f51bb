package metadata

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/events"
	"antler/api/resources"
	"antler/services/mfs/files"
)

const (
	// backupInitialDelay is how long a node is active before its first backup, so that waiting clients are served
	// first.
	backupInitialDelay = 30 * time.Second
	// backupRetry is the delay after a failed backup, unless the next one is due sooner.
	backupRetry = 5 * time.Minute
	// backupTimeout limits one backup. MooseFS itself saves the same amount of data every hour.
	backupTimeout = 30 * time.Minute
	// backupHungAfter is when a backup that ignores its timeout is reported as hung.
	backupHungAfter = backupTimeout + time.Minute
)

// BackupController makes a backup every Every, on the active node only.
type BackupController struct {
	Backups Backups
	// Export copies a finished backup into a volume. It is nil if no volume is configured.
	Export func(context.Context, files.Source) error
	Every  time.Duration
	Events events.Emitter
	Now    func() time.Time
}

// Name implements controller.Controller.
func (*BackupController) Name() string { return "metadata.BackupController" }

// Inputs implements controller.Controller.
func (*BackupController) Inputs() []controller.Input {
	return []controller.Input{safe.Input[*resources.MasterStatus](controller.InputWeak)}
}

// Outputs implements controller.Controller.
func (*BackupController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.BackupStatusType, Kind: controller.OutputExclusive}}
}

// Run implements controller.Controller.
func (c *BackupController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	b := &backups{BackupController: c, logger: logger, done: make(chan backupResult, 1), exported: make(chan error, 1), timer: time.NewTimer(0)}
	defer b.timer.Stop()
	defer b.cancel()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-b.timer.C:
		case result := <-b.done:
			b.finish(ctx, result)
		case err := <-b.exported:
			b.finishExport(err)
		}

		master, err := resources.ServingMaster(ctx, r)
		if err != nil {
			return err
		}

		b.step(ctx, master)

		err = b.report(ctx, r)
		if err != nil {
			return err
		}

		r.ResetRestartBackoff()
	}
}

// backups is the state of one run of the controller.
type backups struct {
	*BackupController

	logger *zap.Logger
	timer  *time.Timer
	done   chan backupResult
	// stop cancels the running backup, which began at startedAt. It is nil if none is running.
	stop      context.CancelFunc
	startedAt time.Time
	// exported and stopExport are the equivalents of done and stop for an export.
	exported   chan error
	stopExport context.CancelFunc

	epoch   uint64
	serving bool
	status  resources.BackupStatusSpec
}

// backupResult is the outcome of one attempt.
type backupResult struct {
	source    files.Source
	startedAt time.Time
	// canceled is set if the attempt was canceled because this node is no longer active.
	canceled bool
	err      error
}

// step starts a backup if one is due. master is nil if this node is not active, which cancels any running work.
func (b *backups) step(ctx context.Context, master *resources.MasterStatusSpec) {
	if master == nil {
		// The replica is about to be unmounted.
		b.cancel()
		b.serving, b.status.Next, b.status.Error, b.status.ExportError = false, time.Time{}, "", ""

		return
	}

	b.epoch = master.Epoch

	if !b.serving {
		b.serving = true
		b.schedule()
	}

	now := b.Now()

	switch {
	case b.stop != nil && now.Sub(b.startedAt) >= backupHungAfter:
		b.fail(fmt.Errorf("the backup started at %s is hung: check that the backup directory's storage responds", b.startedAt.UTC().Format(time.RFC3339)))
	case b.stop != nil:
		b.timer.Reset(b.startedAt.Add(backupHungAfter).Sub(now))
	case now.Before(b.status.Next):
		b.timer.Reset(b.status.Next.Sub(now))
	default:
		b.start(ctx, master.MetaVersion, now)
	}
}

// schedule sets the time of the first backup after this node becomes active.
func (b *backups) schedule() {
	newest, err := b.Backups.Newest()

	b.status.Last = newest
	b.status.Next = b.Now().Add(backupInitialDelay)

	if err != nil {
		b.status.Error = err.Error()

		return
	}

	// Ignore a backup dated in the future: it was made with a wrong clock.
	if due := newest.Add(b.Every); !newest.IsZero() && due.After(b.status.Next) && !newest.After(b.Now()) {
		b.status.Next = due
	}
}

func (b *backups) start(ctx context.Context, version uint64, now time.Time) {
	ctx, b.stop = context.WithTimeout(ctx, backupTimeout)
	b.startedAt = now
	b.timer.Reset(backupHungAfter)

	go func() {
		source, err := b.Backups.Make(ctx, version)
		b.done <- backupResult{source: source, startedAt: now, canceled: errors.Is(ctx.Err(), context.Canceled), err: err}
	}()
}

func (b *backups) cancel() {
	if b.stop != nil {
		b.stop()
	}

	if b.stopExport != nil {
		b.stopExport()
	}
}

// finish records the result of an attempt.
func (b *backups) finish(ctx context.Context, result backupResult) {
	b.stop()
	b.stop = nil

	switch {
	case result.err == nil:
		b.status.Last, b.status.Next, b.status.Error = result.startedAt, result.startedAt.Add(b.Every), ""
		b.Events.Emit(events.MetadataBackedUp, b.epoch, fmt.Sprintf("backup %s reaches version %d", result.source.Name, result.source.Version))
		b.export(ctx, result.source)
	case result.canceled:
		b.status.Next = b.Now().Add(backupInitialDelay)
	default:
		b.fail(result.err)
		b.status.Next = b.Now().Add(min(b.Every, backupRetry))
	}
}

// fail records why a backup failed. It emits the event only once until a backup succeeds.
func (b *backups) fail(err error) {
	if b.status.Error == "" {
		b.Events.Emit(events.MetadataBackupFailed, b.epoch, err.Error())
	}

	if b.status.Error != err.Error() {
		b.logger.Warn("failed to back up the metadata", zap.Error(err))
	}

	b.status.Error = err.Error()
}

func (b *backups) report(ctx context.Context, r controller.Runtime) error {
	err := safe.WriterModify(ctx, r, resources.NewBackupStatus(), func(res *resources.BackupStatus) error {
		*res.TypedSpec() = b.status

		return nil
	})
	if err != nil {
		return fmt.Errorf("report backup status: %w", err)
	}

	return nil
}
