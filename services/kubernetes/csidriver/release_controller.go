package csidriver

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

// AttachmentStore lists volumes and releases the attachments of dead nodes.
type AttachmentStore interface {
	List(ctx context.Context) ([]volume.Volume, error)
	ReleaseAttachment(ctx context.Context, name, id, node string, dead func() bool) (bool, error)
}

// ReleaseController releases the volume attachments and file locks of nodes that the quorum has recorded as dead, so
// that other nodes can use the volumes. It acts only on the active node.
type ReleaseController struct {
	Volumes AttachmentStore
	// EndSessions removes the node's client sessions from mfsmaster, which releases their locks. Sessions that
	// mfsmaster considers connected are kept and counted.
	EndSessions func(ctx context.Context, node string) (ended, connected int, err error)
	// Nodes are the names of the nodes that can attach volumes.
	Nodes []string
	// IsDead reports whether a node is dead according to this node's current copy of the replicated state.
	IsDead func(node string) bool
	Events events.Emitter
}

// releaseInterval is the time between passes while a node is dead. Passes repeat because a call that the node sent
// before it died may be executed after the previous pass.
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

		dead := slices.DeleteFunc(slices.Clone(c.Nodes), func(node string) bool { return !c.IsDead(node) })
		if len(dead) == 0 || slices.Equal(dead, handled) && handledEpoch == master.Epoch {
			continue
		}

		// Remove the sessions first, so that the next node to attach a volume finds no stale locks in it.
		if err := errors.Join(c.endSessions(ctx, master.Epoch, dead), c.release(ctx, master.Epoch, dead)); err != nil {
			logger.Warn("failed to release the volumes of dead nodes, will retry", zap.Strings("nodes", dead), zap.Error(err))

			continue // retry on the next tick
		}

		handled, handledEpoch = dead, master.Epoch

		r.ResetRestartBackoff()
	}
}

// endSessions removes the nodes' client sessions from mfsmaster.
func (c *ReleaseController) endSessions(ctx context.Context, epoch uint64, nodes []string) error {
	var errs []error

	for _, node := range nodes {
		ended, _, err := c.EndSessions(ctx, node)
		if err != nil {
			errs = append(errs, err)
		}

		if ended > 0 {
			c.Events.Emit(events.SessionsEnded, epoch, fmt.Sprintf("removed %d sessions of dead node %s and released its file locks", ended, node))
		}
	}

	return errors.Join(errs...)
}

// release removes all attachments of the nodes. It continues after an error and returns all errors.
func (c *ReleaseController) release(ctx context.Context, epoch uint64, nodes []string) error {
	all, err := c.Volumes.List(ctx)
	if err != nil {
		return err
	}

	var errs []error

	for _, v := range all {
		for _, node := range nodes {
			if _, used := v.Attachments[node]; !used {
				continue
			}

			released, err := c.Volumes.ReleaseAttachment(ctx, v.Name, v.ID, node, func() bool { return c.IsDead(node) })
			if err != nil {
				errs = append(errs, err)
			}

			if released {
				c.Events.Emit(events.VolumeReleased, epoch, fmt.Sprintf("released volume %s from dead node %s: other nodes can attach it", v.Name, node))
			}
		}
	}

	return errors.Join(errs...)
}
