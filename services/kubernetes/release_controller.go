package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/events"
	"antler/api/resources"
	"antler/services/volume"
)

// AttachmentStore are volumes whose uses can be ended.
type AttachmentStore interface {
	List(ctx context.Context) ([]volume.Volume, error)
	ReleaseUse(ctx context.Context, name, id, node string, dead func() bool) (bool, error)
}

// ReleaseController gives the volumes of nodes that the quorum has recorded as dead
// to others, and the file locks that their programs had. It works where the master
// serves, and nowhere else.
type ReleaseController struct {
	Volumes AttachmentStore
	// EndSessions has the master forget the node's clients, and with them their locks.
	// Those that it thinks are connected stay, and are counted.
	EndSessions func(ctx context.Context, node string) (ended, connected int, err error)
	// Nodes are the names of those that use volumes.
	Nodes []string
	// Dead is the quorum's record as this node knows it now.
	Dead   func(node string) bool
	Events events.Emitter
}

// releaseInterval is between two passes while a node is dead: a call that it made
// before may have been carried out after the last one.
const releaseInterval = 10 * time.Second

// Name implements controller.Controller.
func (*ReleaseController) Name() string { return "kubernetes.ReleaseController" }

// Inputs implements controller.Controller.
func (*ReleaseController) Inputs() []controller.Input {
	return []controller.Input{
		resources.Input(resources.MasterStatusType, resources.MasterStatusID),
		safe.Input[*resources.AuthorityStatus](controller.InputWeak),
	}
}

// Outputs implements controller.Controller.
func (*ReleaseController) Outputs() []controller.Output { return nil }

// Run implements controller.Controller.
func (c *ReleaseController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	var (
		handled      []string
		handledEpoch uint64
	)

	ticker := time.NewTicker(releaseInterval)
	defer ticker.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-ticker.C:
			handled = nil
		}

		master, err := resources.ServingMaster(ctx, r)
		if err != nil {
			return err
		}

		if master == nil || !master.Answering {
			continue
		}

		dead := slices.DeleteFunc(slices.Clone(c.Nodes), func(node string) bool { return !c.Dead(node) })
		if len(dead) == 0 || slices.Equal(dead, handled) && handledEpoch == master.Epoch {
			continue
		}

		// First: who gets a volume finds nothing locked in it.
		if err := errors.Join(c.endSessions(ctx, master.Epoch, dead), c.release(ctx, master.Epoch, dead)); err != nil {
			logger.Warn("volumes of dead nodes are not free yet", zap.Strings("nodes", dead), zap.Error(err))

			continue // the ticker comes back to it
		}

		handled, handledEpoch = dead, master.Epoch

		r.ResetRestartBackoff()
	}
}

// endSessions ends what the master knows of the nodes' clients.
func (c *ReleaseController) endSessions(ctx context.Context, epoch uint64, nodes []string) error {
	var errs []error

	for _, node := range nodes {
		ended, _, err := c.EndSessions(ctx, node)
		if err != nil {
			errs = append(errs, err)
		}

		if ended > 0 {
			c.Events.Emit("sessions.ended", epoch, fmt.Sprintf("ended %d sessions of %s, which is dead: its file locks are free", ended, node))
		}
	}

	return errors.Join(errs...)
}

// release ends all uses of the nodes, as far as it can.
func (c *ReleaseController) release(ctx context.Context, epoch uint64, nodes []string) error {
	all, err := c.Volumes.List(ctx)
	if err != nil {
		return err
	}

	var errs []error

	for _, v := range all {
		for _, node := range nodes {
			if _, used := v.Uses[node]; !used {
				continue
			}

			released, err := c.Volumes.ReleaseUse(ctx, v.Name, v.ID, node, func() bool { return c.Dead(node) })
			if err != nil {
				errs = append(errs, err)
			}

			if released {
				c.Events.Emit("volume.released", epoch, fmt.Sprintf("volume %s is free for other nodes: %s, which used it, is dead", v.Name, node))
			}
		}
	}

	return errors.Join(errs...)
}
