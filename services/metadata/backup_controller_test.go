package metadata

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/events"
	"antler/api/resources"
	"antler/services/mfs/files"
)

// fakeBackups records when backups are made, and fails or hangs on request.
type fakeBackups struct {
	mu     sync.Mutex
	start  time.Time
	newest time.Time
	err    error
	hang   bool
	log    []string
	// noVolume makes exports fail.
	noVolume atomic.Bool
	// stuck blocks an export until it is closed, regardless of the export's context.
	stuck chan struct{}
}

func (f *fakeBackups) record(format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.log = append(f.log, fmt.Sprintf("%s ", time.Since(f.start))+fmt.Sprintf(format, args...))
}

func (f *fakeBackups) Newest() (time.Time, error) { return f.newest, nil }

func (f *fakeBackups) Make(ctx context.Context, version uint64) (files.Source, error) {
	f.record("make %d", version)

	if f.hang {
		<-ctx.Done()
		f.record("returned: %v", ctx.Err())

		return files.Source{}, ctx.Err()
	}

	f.mu.Lock()
	defer f.mu.Unlock()

	return files.Source{Name: "n1/backup-x", Version: version}, f.err
}

func (f *fakeBackups) export(context.Context, files.Source) error {
	if f.stuck != nil {
		<-f.stuck
	}

	if f.noVolume.Load() {
		return errors.New("there is no such volume")
	}

	return nil
}

func (f *fakeBackups) setErr(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.err = err
}

func (f *fakeBackups) Emit(kind events.Kind, epoch uint64, message string) {
	f.record("%s@%d: %s", kind, epoch, message)
}

// backupTest runs the controller with a master status that the test controls.
type backupTest struct {
	*testing.T

	fake  *fakeBackups
	state state.State
}

func withBackupTest(t *testing.T, run func(*backupTest)) {
	t.Helper()

	synctest.Test(t, func(t *testing.T) {
		b := &backupTest{T: t, fake: &fakeBackups{start: time.Now()}, state: state.WrapCore(namespaced.NewState(inmem.Build))}

		rt, err := runtime.NewRuntime(b.state, zaptest.NewLogger(t))
		require.NoError(t, err)
		require.NoError(t, rt.RegisterController(&BackupController{Backups: b.fake, Export: b.fake.export, Every: time.Hour, Events: b.fake, Now: time.Now}))
		require.NoError(t, b.state.Create(t.Context(), resources.NewMasterStatus()))

		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)

		go func() { done <- rt.Run(ctx) }()

		defer func() {
			cancel()
			assert.NoError(t, <-done)
		}()

		run(b)
	})
}

func (b *backupTest) setMaster(phase resources.MasterPhase, version uint64) {
	b.Helper()

	_, err := b.state.UpdateWithConflicts(b.Context(), resources.NewMasterStatus().Metadata(), func(r resource.Resource) error {
		*r.(*resources.MasterStatus).TypedSpec() = resources.MasterStatusSpec{Phase: phase, Epoch: 5, MetaVersion: version}

		return nil
	})
	require.NoError(b, err)
	synctest.Wait()
}

func (b *backupTest) advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// takeLog returns and clears the recorded calls and events.
func (b *backupTest) takeLog() []string {
	b.fake.mu.Lock()
	defer b.fake.mu.Unlock()

	log := b.fake.log
	b.fake.log = nil

	return log
}

func (b *backupTest) status() resources.BackupStatusSpec {
	b.Helper()

	status, err := safe.StateGetByID[*resources.BackupStatus](b.Context(), b.state, resources.BackupStatusID)
	require.NoError(b, err)

	return *status.TypedSpec()
}

func TestBackupsRunOnlyOnActiveNode(t *testing.T) {
	withBackupTest(t, func(b *backupTest) {
		b.setMaster(resources.MasterPhaseStarting, 0)
		b.advance(3 * time.Hour)
		require.Empty(b, b.takeLog(), "this node is not active")

		b.setMaster(resources.MasterPhaseServing, 7)
		b.advance(backupInitialDelay - time.Second)
		b.setMaster(resources.MasterPhaseServing, 8)
		require.Empty(b, b.takeLog(), "no backup during the initial delay")

		b.advance(time.Second)
		require.Equal(b, []string{"3h0m30s make 8", "3h0m30s metadata.backed-up@5: backup n1/backup-x reaches version 8"}, b.takeLog())

		b.setMaster(resources.MasterPhaseServing, 9)
		b.advance(59 * time.Minute)
		require.Empty(b, b.takeLog())

		b.advance(time.Minute)
		require.Equal(b, []string{"4h0m30s make 9", "4h0m30s metadata.backed-up@5: backup n1/backup-x reaches version 9"}, b.takeLog())
		require.Equal(b, resources.BackupStatusSpec{Last: b.fake.start.Add(4*time.Hour + 30*time.Second), Next: b.fake.start.Add(5*time.Hour + 30*time.Second)}, b.status())

		b.setMaster(resources.MasterPhaseStopping, 9)
		b.advance(5 * time.Hour)
		require.Empty(b, b.takeLog(), "this node is no longer active")
		require.Zero(b, b.status().Next)
	})
}

func TestBackupScheduleResumesFromNewestBackup(t *testing.T) {
	for name, tc := range map[string]struct {
		age  time.Duration
		want string
	}{
		"not yet due":         {20 * time.Minute, "40m0s make 7"},
		"overdue":             {5 * time.Hour, "30s make 7"},
		"dated in the future": {-24 * time.Hour, "30s make 7"},
	} {
		t.Run(name, func(t *testing.T) {
			withBackupTest(t, func(b *backupTest) {
				b.fake.newest = b.fake.start.Add(-tc.age)
				b.setMaster(resources.MasterPhaseServing, 7)
				b.advance(45 * time.Minute)
				require.Equal(b, tc.want, b.takeLog()[0])
			})
		})
	}
}

func TestBackupFailureIsReportedUntilRetrySucceeds(t *testing.T) {
	withBackupTest(t, func(b *backupTest) {
		b.fake.setErr(errors.New("the disk is full"))
		b.setMaster(resources.MasterPhaseServing, 7)
		b.advance(backupInitialDelay)
		require.Equal(b, []string{"30s make 7", "30s metadata.backup-failed@5: the disk is full"}, b.takeLog())
		require.Equal(b, "the disk is full", b.status().Error)
		require.Zero(b, b.status().Last)

		b.advance(backupRetry)
		require.Equal(b, []string{"5m30s make 7"}, b.takeLog(), "the event is emitted once")

		b.fake.setErr(nil)

		b.advance(backupRetry)
		require.Equal(b, []string{"10m30s make 7", "10m30s metadata.backed-up@5: backup n1/backup-x reaches version 7"}, b.takeLog())
		require.Empty(b, b.status().Error)
	})
}

func TestFailedExportDoesNotFailBackup(t *testing.T) {
	withBackupTest(t, func(b *backupTest) {
		b.fake.noVolume.Store(true)
		b.setMaster(resources.MasterPhaseServing, 7)
		b.advance(time.Hour)
		require.Equal(b, []string{"30s make 7", "30s metadata.backed-up@5: backup n1/backup-x reaches version 7"}, b.takeLog())
		require.Equal(b, "there is no such volume", b.status().ExportError)

		b.fake.noVolume.Store(false)
		b.advance(backupInitialDelay)
		require.Empty(b, b.status().ExportError)
	})
}

func TestHungExportDoesNotBlockBackups(t *testing.T) {
	withBackupTest(t, func(b *backupTest) {
		b.fake.stuck = make(chan struct{})
		defer close(b.fake.stuck)

		b.setMaster(resources.MasterPhaseServing, 7)
		b.advance(time.Hour + backupInitialDelay)
		require.Contains(b, b.takeLog(), "1h0m30s metadata.backed-up@5: backup n1/backup-x reaches version 7")
		require.Contains(b, b.status().ExportError, "still being written")
		require.Empty(b, b.status().Error)
	})
}

func TestBackupIsCanceledOnStepDownAndTimeout(t *testing.T) {
	withBackupTest(t, func(b *backupTest) {
		b.fake.hang = true
		b.setMaster(resources.MasterPhaseServing, 7)
		b.advance(backupInitialDelay + time.Minute)
		require.Equal(b, []string{"30s make 7"}, b.takeLog())

		b.setMaster(resources.MasterPhaseStopping, 7)
		require.Equal(b, []string{"1m30s returned: context canceled"}, b.takeLog())
		require.Equal(b, resources.BackupStatusSpec{}, b.status(), "cancellation is not a failure")

		b.setMaster(resources.MasterPhaseServing, 7)
		b.advance(backupInitialDelay + backupTimeout)
		require.Equal(b, []string{"2m0s make 7", "32m0s returned: context deadline exceeded", "32m0s metadata.backup-failed@5: context deadline exceeded"}, b.takeLog())
	})
}
