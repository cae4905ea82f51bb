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

// Controller is the COSI controller that runs the provisioner on the active node only. It owns ProvisionerStatus.
type Controller struct {
	// Start starts a provisioner for an epoch. The provisioner runs until ctx is canceled, and reports its state
	// through the returned Instance.
	Start  func(ctx context.Context, epoch uint64) Instance
	Counts *Counts
	// Kubeconfig is the path that the status reports.
	Kubeconfig string
	Now        func() time.Time
}

// Instance is the running provisioner of one epoch.
type Instance interface {
	Connection() Connection
	// Done returns a channel that is closed when the provisioner has fully stopped.
	Done() <-chan struct{}
}

// statusInterval is how often the status is refreshed.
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

// worker is the current Instance with its epoch.
type worker struct {
	epoch  uint64
	cancel context.CancelFunc
	Instance
}

// stopAndWait cancels the provisioner and waits for it to stop, so that two never run at once.
func (w *worker) stopAndWait() {
	if w != nil {
		w.cancel()
		<-w.Done()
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

		// mfsmaster need not be responding yet: calls fail and are retried until it does.
		master, err := resources.ServingMaster(ctx, r)
		if err != nil {
			return err
		}

		if current != nil && (master == nil || current.epoch != master.Epoch) {
			current.stopAndWait()
			current = nil

			logger.Info("provisioner stopped")
		}

		if master != nil && current == nil {
			current = c.start(ctx, master.Epoch)

			logger.Info("provisioner started", zap.Uint64("epoch", master.Epoch))
		}

		if err := c.updateStatus(ctx, r, current); err != nil {
			return err
		}

		r.ResetRestartBackoff()
	}
}

func (c *Controller) start(ctx context.Context, epoch uint64) *worker {
	ctx, stop := context.WithCancel(ctx)

	return &worker{epoch: epoch, cancel: stop, Instance: c.Start(ctx, epoch)}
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

		if connection.StalePodsErr != nil {
			spec.StalePodsError = connection.StalePodsErr.Error()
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
		return fmt.Errorf("update provisioner status: %w", err)
	}

	return nil
}
