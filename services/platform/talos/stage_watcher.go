package talos

import (
	"context"
	"fmt"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"go.uber.org/zap"
	"google.golang.org/grpc/metadata"

	"antler/services/host/wait"
)

// StageWatcher watches machined for the start of a host shutdown. A query made only when the service is stopped is
// answered late, because everything on the node is stopping at that moment, and Talos waits only 10 s.
type StageWatcher struct {
	machine         Machine
	shutdownStarted chan struct{}
}

// NewStageWatcher returns a watcher that has not seen a shutdown. Call Run to start it.
func NewStageWatcher(machine Machine) *StageWatcher {
	return &StageWatcher{machine: machine, shutdownStarted: make(chan struct{})}
}

// stageRetryInterval is the delay before retrying a watch that machined has closed or rejected.
const stageRetryInterval = 5 * time.Second

// Run watches the stage until ctx is done or the host starts to shut down. It must be called only once.
func (s *StageWatcher) Run(ctx context.Context, logger *zap.Logger) {
	for lastLogged := ""; ctx.Err() == nil; {
		err := s.watch(ctx)
		if err == nil {
			return
		}

		if lastLogged != err.Error() {
			lastLogged = err.Error()
			logger.Info("cannot watch machined for a host shutdown; the stage will be queried when the service stops", zap.Error(err))
		}

		_ = wait.Sleep(ctx, stageRetryInterval)
	}
}

// watch returns nil once the host starts to shut down.
func (s *StageWatcher) watch(ctx context.Context) error {
	machined, err := s.machine.connect()
	if err != nil {
		return err
	}
	defer machined.conn.Close()

	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(ctx, roleKey, role))
	defer cancel()

	events := make(chan state.Event)

	err = machined.state.Watch(ctx, resource.NewMetadata(runtimeNamespace, machineStatus, machineID, resource.VersionUndefined), events,
		state.WithWatchUnmarshalOptions(state.WithSkipProtobufUnmarshal()))
	if err != nil {
		return fmt.Errorf("watch the node's stage: %w", err)
	}

	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case event := <-events:
			shuttingDown, err := isShutdownEvent(event)
			if err != nil {
				return err
			}

			if shuttingDown {
				close(s.shutdownStarted)

				return nil
			}
		}
	}
}

func isShutdownEvent(event state.Event) (shuttingDown bool, err error) {
	switch event.Type {
	case state.Errored:
		return false, fmt.Errorf("watch the node's stage: %w", event.Error)
	case state.Created, state.Updated:
	case state.Destroyed, state.Bootstrapped, state.Noop:
		return false, nil
	}

	var status machineStage

	err = decode(event.Resource, &status)

	return shutdownStages[status.Stage], err
}

// ShutdownStarted returns a channel that is closed when machined reports a host shutdown. That happens before Talos
// stops the pods and the service, but after the drain of `talosctl upgrade`, which the client performs.
func (s *StageWatcher) ShutdownStarted() <-chan struct{} { return s.shutdownStarted }

// HostShuttingDown is like Machine.HostShuttingDown, but returns immediately if the watch has seen the shutdown.
func (s *StageWatcher) HostShuttingDown(ctx context.Context) (bool, error) {
	select {
	case <-s.shutdownStarted:
		return true, nil
	default:
	}

	type answer struct {
		shuttingDown bool
		err          error
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	answered := make(chan answer, 1)

	go func() {
		shuttingDown, err := s.machine.HostShuttingDown(ctx)
		answered <- answer{shuttingDown, err}
	}()

	select {
	case <-s.shutdownStarted:
		return true, nil
	case a := <-answered:
		return a.shuttingDown, a.err
	}
}
