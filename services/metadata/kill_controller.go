package metadata

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/events"
	"antler/api/resources"
)

// Killer signals a container's process immediately, without depending on containerd.
type Killer interface {
	Kill(ctx context.Context, name string, signal syscall.Signal) error
	// Alive reports whether any process of the container is left.
	Alive(name string) (bool, error)
}

// KillController fences mfsmaster: it sends SIGKILL as soon as the lease is lost. While the lease has only just
// expired, mfsmaster pauses by itself and is left alone.
type KillController struct {
	Killer Killer
	Events events.Emitter
}

// A killed process either exits almost immediately or hangs in the kernel. In the latter case the node self-fences.
const (
	killPoll    = 5 * time.Millisecond
	killTimeout = 5 * time.Second
)

// Name implements controller.Controller.
func (*KillController) Name() string { return "metadata.KillController" }

// Inputs implements controller.Controller.
func (*KillController) Inputs() []controller.Input {
	return []controller.Input{safe.Input[*resources.AuthorityStatus](controller.InputWeak)}
}

// Outputs implements controller.Controller.
func (*KillController) Outputs() []controller.Output { return nil }

// Run implements controller.Controller.
func (c *KillController) Run(ctx context.Context, r controller.Runtime, _ *zap.Logger) error {
	// An earlier antlerd process may have left a master running without a lease. It may also have left a spare, which
	// is indistinguishable until containerd has been queried.
	mayRun, message := true, "this node has no lease: killed the processes left in the mfsmaster container"

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		}

		authority, err := resources.Spec[*resources.AuthorityStatus](ctx, r, resources.AuthorityStatusID)
		if err != nil {
			return err
		}

		if authority == nil {
			continue
		}

		// One kill per lease loss is enough, because nothing is started without a lease.
		before := mayRun
		mayRun = authority.MayRun()

		if before && !mayRun {
			err = c.kill(ctx, authority.Epoch, message)
			if err != nil {
				return fmt.Errorf("lease lost: %w", err)
			}
		}

		if authority.Entitled() {
			message = "lease lost: killed mfsmaster"
		}

		r.ResetRestartBackoff()
	}
}

// kill kills the master if there is one, and emits an event once it has exited.
func (c *KillController) kill(ctx context.Context, epoch uint64, message string) error {
	alive, err := c.Killer.Alive(Container)
	if err == nil && !alive {
		return nil
	}

	err = errors.Join(err, c.Killer.Kill(ctx, Container, syscall.SIGKILL))
	if err != nil {
		return fmt.Errorf("kill mfsmaster: %w", err)
	}

	ticker := time.NewTicker(killPoll)
	defer ticker.Stop()

	for begin := time.Now(); alive && time.Since(begin) < killTimeout; {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}

		alive, err = c.Killer.Alive(Container)
		if err != nil {
			return fmt.Errorf("check whether mfsmaster has exited: %w", err)
		}
	}

	if alive {
		return fmt.Errorf("mfsmaster still hangs in the kernel %s after SIGKILL", killTimeout)
	}

	c.Events.Emit(events.MetadataMasterKilled, epoch, message)

	return nil
}
