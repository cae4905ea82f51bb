package moosefs

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/events"
	"antler/api/resources"
	"antler/services/mfs/protocol"
)

// SessionController ends the sessions that mounts of this node have left behind whose
// process is gone, because the node lost its power or the process died: see Sessions.
// A mount that is only cut off from the master keeps its own.
type SessionController struct {
	// Master returns the one at an address, for several questions; done is called after
	// the last one.
	Master func(address string) (s Sessions, done func())
	// VolumeDir holds the mounts of single volumes; config.VolumeMountDir.
	VolumeDir string
	Events    events.Emitter
}

// sessionsAgain is when the master is asked again that gave no answer, or hasn't missed
// a process yet that is gone.
const sessionsAgain = 5 * time.Second

// Name implements controller.Controller.
func (*SessionController) Name() string { return "moosefs.SessionController" }

// Inputs implements controller.Controller.
func (*SessionController) Inputs() []controller.Input {
	return []controller.Input{
		nodeConfigInput(),
		{Namespace: resources.Namespace, Type: resources.MountStatusType, Kind: controller.InputWeak},
		{Namespace: resources.Namespace, Type: resources.VolumeMountSpecType, Kind: controller.InputWeak},
	}
}

// Outputs implements controller.Controller.
func (*SessionController) Outputs() []controller.Output { return nil }

// Run implements controller.Controller.
func (c *SessionController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	// The mounts for which everything is ended that was before them.
	var done map[string]int

	timer := time.NewTimer(sessionsAgain)
	defer timer.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-timer.C:
		}

		mounts, err := processes(ctx, r)
		if err != nil {
			return err
		}

		if len(mounts) == 0 || maps.Equal(mounts, done) {
			continue
		}

		all, err := c.endOver(ctx, r, mounts)
		if err != nil {
			logger.Info("locks of mounts that are gone may still be held", zap.Error(err))
		}

		if all {
			done = mounts
		} else {
			timer.Reset(sessionsAgain)
		}

		r.ResetRestartBackoff()
	}
}

// processes are those of the mounts that live, by their paths: with another one, the
// last one's session is over.
func processes(ctx context.Context, r controller.Reader) (map[string]int, error) {
	mounts, err := safe.ReaderListAll[*resources.MountStatus](ctx, r)
	if err != nil {
		return nil, fmt.Errorf("list the mounts: %w", err)
	}

	out := map[string]int{}

	for m := range mounts.All() {
		if m.TypedSpec().Alive {
			out[m.TypedSpec().Path] = m.TypedSpec().PID
		}
	}

	return out, nil
}

// endOver ends the sessions that are over, and reports whether those were all. They were
// not if the master thinks that one of them is connected, or knows too little: to one that
// has just started not all mounts have come back.
func (c *SessionController) endOver(ctx context.Context, r controller.Reader, mounts map[string]int) (bool, error) {
	cfg, err := safe.ReaderGetByID[*resources.NodeConfig](ctx, r, resources.NodeConfigID)
	if err != nil {
		return false, fmt.Errorf("read configuration: %w", err)
	}

	address, err := config.MasterAddress(cfg.TypedSpec().Cluster)
	if err != nil {
		return false, err
	}

	master, hangUp := c.Master(address)
	defer hangUp()

	all, err := master.Sessions(ctx)
	if err != nil {
		return false, err
	}

	// Only now: a mount that is made from here on has a session that isn't among them.
	gone, err := c.notWanted(ctx, r)
	if err != nil {
		return false, err
	}

	self := cfg.TypedSpec().Self().Address
	last := lastOf(all, self)

	// One path has one process at a time, and a master gives each session a higher number
	// than the last.
	ended, connected, err := endSessions(ctx, master, all, func(s protocol.Session) bool {
		return s.Address == self && (s.ID < last[s.Path] || gone(s.Path))
	})
	if ended > 0 {
		c.Events.Emit(events.SessionsEnded, 0, fmt.Sprintf("ended %d sessions of mounts that are gone from this node: their file locks are free", ended))
	}

	for path := range mounts {
		if last[path] == 0 {
			return false, err
		}
	}

	return err == nil && connected == 0, err
}

// notWanted returns what tells whether a path is one for the mount of a volume that has
// none here: kubelet mounts after a restart of the node what its pods use then.
func (c *SessionController) notWanted(ctx context.Context, r controller.Reader) (func(path string) bool, error) {
	specs, err := safe.ReaderListAll[*resources.VolumeMountSpec](ctx, r)
	if err != nil {
		return nil, fmt.Errorf("list the mounts of volumes: %w", err)
	}

	wanted := map[string]bool{}
	for spec := range specs.All() {
		wanted[volumeMountPath(c.VolumeDir, spec.Metadata().ID())] = true
	}

	return func(path string) bool { return filepath.Dir(path) == c.VolumeDir && !wanted[path] }, nil
}

// lastOf returns the machine's newest session with a connection at each path.
func lastOf(all []protocol.Session, machine netip.Addr) map[string]uint32 {
	last := map[string]uint32{}

	for _, s := range all {
		if s.Address == machine && s.Connected {
			last[s.Path] = max(last[s.Path], s.ID)
		}
	}

	return last
}
