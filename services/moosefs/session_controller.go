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

// SessionController ends the stale sessions of this node's mounts, which remain after a power loss or a crash of
// mfsmount; see Sessions. A mount that is only disconnected from the master keeps its session.
type SessionController struct {
	// Master returns a client for several queries to the master at address. Call done after the last query.
	Master func(address string) (s Sessions, done func())
	// VolumeDir holds the per-volume mounts: constants.VolumeMountDir.
	VolumeDir string
	Events    events.Emitter
}

// sessionRetryInterval is the retry delay if the master did not answer, or has not yet noticed that a process is gone.
const sessionRetryInterval = 5 * time.Second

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
	// done holds the mounts whose earlier sessions have all been ended.
	var done map[string]int

	timer := time.NewTimer(sessionRetryInterval)
	defer timer.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-timer.C:
		}

		mounts, err := mountPIDs(ctx, r)
		if err != nil {
			return err
		}

		if len(mounts) == 0 || maps.Equal(mounts, done) {
			continue
		}

		all, err := c.endStaleSessions(ctx, r, mounts)
		if err != nil {
			logger.Info("failed to end stale sessions; their file locks may still be held", zap.Error(err))
		}

		if all {
			done = mounts
		} else {
			timer.Reset(sessionRetryInterval)
		}

		r.ResetRestartBackoff()
	}
}

// mountPIDs returns the process IDs of the live mounts, by path. A new process means that the previous one's session
// is stale.
func mountPIDs(ctx context.Context, r controller.Reader) (map[string]int, error) {
	mounts, err := safe.ReaderListAll[*resources.MountStatus](ctx, r)
	if err != nil {
		return nil, fmt.Errorf("list mounts: %w", err)
	}

	out := map[string]int{}

	for m := range mounts.All() {
		if m.TypedSpec().Alive {
			out[m.TypedSpec().Path] = m.TypedSpec().PID
		}
	}

	return out, nil
}

// endStaleSessions ends this node's stale sessions and reports whether none can be left. It returns false if the
// master still considers one of them connected, or if a live mount has no connected session, as happens shortly after
// the master starts.
func (c *SessionController) endStaleSessions(ctx context.Context, r controller.Reader, mounts map[string]int) (bool, error) {
	cfg, err := safe.ReaderGetByID[*resources.NodeConfig](ctx, r, resources.NodeConfigID)
	if err != nil {
		return false, fmt.Errorf("read configuration: %w", err)
	}

	address, err := config.MasterAddress(cfg.TypedSpec().Cluster)
	if err != nil {
		return false, err
	}

	master, closeClient := c.Master(address)
	defer closeClient()

	all, err := master.Sessions(ctx)
	if err != nil {
		return false, err
	}

	// List the mounts after the sessions. A mount that is created later then has no session in the list, so none is
	// ended by mistake.
	gone, err := c.unwantedVolumePaths(ctx, r)
	if err != nil {
		return false, err
	}

	self := cfg.TypedSpec().Self().Address
	last := newestSessions(all, self)

	// A path has one process at a time, and the master assigns increasing session IDs.
	ended, connected, err := endSessions(ctx, master, all, func(s protocol.Session) bool {
		return s.Address == self && (s.ID < last[s.Path] || gone(s.Path))
	})
	if ended > 0 {
		c.Events.Emit(events.SessionsEnded, 0, fmt.Sprintf("ended %d stale mount sessions of this node and released their file locks", ended))
	}

	for path := range mounts {
		if last[path] == 0 {
			return false, err
		}
	}

	return err == nil && connected == 0, err
}

// unwantedVolumePaths returns a predicate that matches the paths of volume mounts that are not requested on this node.
// After a reboot, kubelet stages only the volumes that its pods still use.
func (c *SessionController) unwantedVolumePaths(ctx context.Context, r controller.Reader) (func(path string) bool, error) {
	specs, err := safe.ReaderListAll[*resources.VolumeMountSpec](ctx, r)
	if err != nil {
		return nil, fmt.Errorf("list volume mounts: %w", err)
	}

	wanted := map[string]bool{}
	for spec := range specs.All() {
		wanted[volumeMountPath(c.VolumeDir, spec.Metadata().ID())] = true
	}

	return func(path string) bool { return filepath.Dir(path) == c.VolumeDir && !wanted[path] }, nil
}

// newestSessions returns the ID of the host's newest connected session for each path.
func newestSessions(all []protocol.Session, host netip.Addr) map[string]uint32 {
	last := map[string]uint32{}

	for _, s := range all {
		if s.Address == host && s.Connected {
			last[s.Path] = max(last[s.Path], s.ID)
		}
	}

	return last
}
