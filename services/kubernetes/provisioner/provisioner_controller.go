package provisioner

import (
	"context"
	"fmt"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/resources"
)

// Controller runs the provisioner where the master serves, and nowhere else. It
// owns ProvisionerStatus.
type Controller struct {
	// Start begins to work in an epoch, and ends when ctx does. What it returns
	// tells how far it is, and counts.
	Start  func(ctx context.Context, epoch uint64) Running
	Counts *Counts
	// Kubeconfig, for the status.
	Kubeconfig string
	Now        func() time.Time
}

// Running is the provisioner of one epoch.
type Running interface {
	Connection() Connection
	// Ended is closed when nothing of it is left.
	Ended() <-chan struct{}
}

// statusInterval is how old the status may be.
const statusInterval = time.Second

// Name implements controller.Controller.
func (*Controller) Name() string { return "kubernetes.ProvisionerController" }

// Inputs implements controller.Controller.
func (*Controller) Inputs() []controller.Input {
	return []controller.Input{resources.Input(resources.MasterStatusType, resources.MasterStatusID)}
}

// Outputs implements controller.Controller.
func (*Controller) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.ProvisionerStatusType, Kind: controller.OutputExclusive}}
}

// worker is the one that runs.
type worker struct {
	epoch  uint64
	cancel context.CancelFunc
	Running
}

// stopAndWait stops it and waits: there are never two.
func (w *worker) stopAndWait() {
	if w != nil {
		w.cancel()
		<-w.Ended()
	}
}

// Run implements controller.Controller.
func (c *Controller) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	var current *worker

	defer func() { current.stopAndWait() }()

	ticker := time.NewTicker(statusInterval)
	defer ticker.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-ticker.C:
		}

		// It need not answer at the moment: calls fail and are made again until it does.
		master, err := resources.ServingMaster(ctx, r)
		if err != nil {
			return err
		}

		if current != nil && (master == nil || current.epoch != master.Epoch) {
			current.stopAndWait()
			current = nil

			logger.Info("claims are no longer provisioned here")
		}

		if master != nil && current == nil {
			current = c.start(ctx, master.Epoch)

			logger.Info("claims are provisioned here", zap.Uint64("epoch", master.Epoch))
		}

		if err := c.updateStatus(ctx, r, current); err != nil {
			return err
		}

		r.ResetRestartBackoff()
	}
}

func (c *Controller) start(ctx context.Context, epoch uint64) *worker {
	ctx, stop := context.WithCancel(ctx)

	return &worker{epoch: epoch, cancel: stop, Running: c.Start(ctx, epoch)}
}

func (c *Controller) updateStatus(ctx context.Context, r controller.Writer, current *worker) error {
	spec := resources.ProvisionerStatusSpec{Phase: resources.ProvisionerIdle, Kubeconfig: c.Kubeconfig, Done: c.Counts.Read()}

	if current != nil {
		connection := current.Connection()

		spec.Epoch, spec.Server, spec.Phase = current.epoch, connection.Server, resources.ProvisionerConnecting
		if connection.Working {
			spec.Phase = resources.ProvisionerWorking
		}

		if connection.Err != nil {
			spec.Error = connection.Err.Error()
		}

		if connection.TaintsErr != nil {
			spec.TaintsError = connection.TaintsErr.Error()
		}

		if connection.SnapshotsErr != nil {
			spec.SnapshotsError = connection.SnapshotsErr.Error()
		}
	}

	err := safe.WriterModify(ctx, r, resources.NewProvisionerStatus(), func(status *resources.ProvisionerStatus) error {
		spec.Since = status.TypedSpec().Since
		if status.TypedSpec().Phase != spec.Phase {
			spec.Since = c.Now()
		}

		*status.TypedSpec() = spec

		return nil
	})
	if err != nil {
		return fmt.Errorf("write the provisioner's status: %w", err)
	}

	return nil
}
