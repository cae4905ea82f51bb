package talos

import (
	"context"
	"fmt"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"go.uber.org/zap"
	"google.golang.org/grpc/metadata"
)

// Stage hears from machined when the node begins to go down. Who asks only when the
// service is told to stop gets the answer late: everything on the node ends in that
// moment, and Talos waits for 10 s.
type Stage struct {
	machine Machine
	leaving chan struct{}
}

// NewStage returns one that has heard nothing yet.
func NewStage(machine Machine) *Stage {
	return &Stage{machine: machine, leaving: make(chan struct{})}
}

// stageRetry is the pause after machined has ended a watch, or refused it.
const stageRetry = 5 * time.Second

// Follow machined's word until ctx ends, or the node goes down. It is called once.
func (s *Stage) Follow(ctx context.Context, logger *zap.Logger) {
	for told := ""; ctx.Err() == nil; {
		err := s.watch(ctx)
		if err == nil {
			return
		}

		if told != err.Error() {
			told = err.Error()
			logger.Info("machined doesn't tell when the node goes down: it is asked then", zap.Error(err))
		}

		select {
		case <-ctx.Done():
		case <-time.After(stageRetry):
		}
	}
}

// watch returns without an error once the node goes down.
func (s *Stage) watch(ctx context.Context) error {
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
			goesDown, err := stageOf(event)
			if err != nil {
				return err
			}

			if goesDown {
				close(s.leaving)

				return nil
			}
		}
	}
}

func stageOf(event state.Event) (goesDown bool, err error) {
	switch event.Type {
	case state.Errored:
		return false, fmt.Errorf("watch the node's stage: %w", event.Error)
	case state.Created, state.Updated:
	case state.Destroyed, state.Bootstrapped, state.Noop:
		return false, nil
	}

	var status machineStage

	err = decode(event.Resource, &status)

	return leaving[status.Stage], err
}

// Leaving is closed once machined has said that the node goes down: that is when it begins to
// drain it, and before the service is told to stop.
func (s *Stage) Leaving() <-chan struct{} { return s.leaving }

// GoesDown is Machine's, known at once where machined has said so already.
func (s *Stage) GoesDown(ctx context.Context) (bool, error) {
	select {
	case <-s.leaving:
		return true, nil
	default:
	}

	type answer struct {
		goesDown bool
		err      error
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	answered := make(chan answer, 1)

	go func() {
		goesDown, err := s.machine.GoesDown(ctx)
		answered <- answer{goesDown, err}
	}()

	select {
	case <-s.leaving:
		return true, nil
	case a := <-answered:
		return a.goesDown, a.err
	}
}
