package moosefs

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/events"
	"antler/api/resources"
	"antler/services/mfs/protocol"
)

// statusInterval is how often the master is polled. The five queries cost it less than one second of a client's
// requests.
const statusInterval = 5 * time.Second

// failoverPollDelay postpones the first poll of a new master, so that clients and chunkservers, which all reconnect at
// once, are served first.
const failoverPollDelay = 2 * time.Second

// defaultsTimeout bounds the MooseFS tools, which otherwise block for as long as the mount does.
const defaultsTimeout = 20 * time.Second

// StatusController polls the master on the active node and reports the storage status. It also sets the defaults for
// new data once the admin mount is alive.
type StatusController struct {
	// Master returns a client for several queries to the master at address. Call done after the last query.
	Master func(address string) (m Master, done func())
	Runner Runner
	Events events.Emitter
}

// Name implements controller.Controller.
func (*StatusController) Name() string { return "moosefs.StatusController" }

// Inputs implements controller.Controller.
func (*StatusController) Inputs() []controller.Input {
	return []controller.Input{
		nodeConfigInput(), masterStatusInput(),
		resources.Input(resources.MountStatusType, AdminMountContainer),
	}
}

// Outputs implements controller.Controller.
func (*StatusController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.MooseFSStatusType, Kind: controller.OutputExclusive}}
}

// Run implements controller.Controller.
func (c *StatusController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	timer := time.NewTimer(statusInterval)
	defer timer.Stop()

	var state pollState

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-timer.C:
		}

		cfg, err := safe.ReaderGetByID[*resources.NodeConfig](ctx, r, resources.NodeConfigID)
		if err != nil {
			return fmt.Errorf("read configuration: %w", err)
		}

		epoch, err := activeEpoch(ctx, r)
		if err != nil {
			return err
		}

		if epoch != state.epoch {
			state = pollState{epoch: epoch, next: time.Now().Add(failoverPollDelay)}
		}

		if epoch == 0 {
			err = clearStatus(ctx, r)
			state.next = time.Now().Add(statusInterval)
		} else {
			err = c.poll(ctx, r, cfg.TypedSpec().Cluster, &state, logger)
		}

		if err != nil {
			return err
		}

		timer.Reset(max(time.Until(state.next), time.Millisecond))
		r.ResetRestartBackoff()
	}
}

// pollState is the state of polling for one epoch.
type pollState struct {
	// epoch is the epoch in which this node's master answers, or 0 if it does not.
	epoch uint64
	// next is the time of the next poll. polled is true after the first one.
	next   time.Time
	polled bool
	// defaultsSet is true once the storage defaults are known to be correct.
	defaultsSet bool
}

// poll queries the master if a poll is due, and sets the storage defaults as soon as possible.
func (c *StatusController) poll(ctx context.Context, r controller.ReaderWriter, cluster config.Cluster, state *pollState, logger *zap.Logger) error {
	due := !time.Now().Before(state.next)

	if !state.defaultsSet && (due || state.polled) {
		state.defaultsSet = c.setDefaults(ctx, r, cluster.Storage, state.epoch, logger)
		due = due || state.defaultsSet
	}

	if !due {
		return nil
	}

	state.next, state.polled = time.Now().Add(statusInterval), true

	return c.report(ctx, r, cluster, state.defaultsSet)
}

// clearStatus removes the storage status, which is stale once this node's master stops answering.
func clearStatus(ctx context.Context, r controller.Runtime) error {
	r.StartTrackingOutputs()

	err := safe.CleanupOutputs[*resources.MooseFSStatus](ctx, r)
	if err != nil {
		return fmt.Errorf("remove stale storage status: %w", err)
	}

	return nil
}

// activeEpoch returns the epoch in which this node's master answers, or 0. A master that is saving its metadata before
// it stops still answers.
func activeEpoch(ctx context.Context, r controller.Reader) (uint64, error) {
	master, err := resources.Spec[*resources.MasterStatus](ctx, r, resources.MasterStatusID)
	if err != nil || master == nil || !master.Answering {
		return 0, err
	}

	return master.Epoch, nil
}

// setDefaults applies the storage defaults and reports whether they are now correct.
func (c *StatusController) setDefaults(ctx context.Context, r controller.Reader, storage config.Storage, epoch uint64, logger *zap.Logger) bool {
	mount, err := safe.ReaderGetByID[*resources.MountStatus](ctx, r, AdminMountContainer)
	if err != nil || !mount.TypedSpec().Alive {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, defaultsTimeout)
	defer cancel()

	err = SetDefaults(ctx, c.Runner, mount.TypedSpec().Path, storage)
	if err != nil {
		logger.Warn("failed to set storage defaults", zap.Error(err))

		return false
	}

	c.Events.Emit(events.StorageDefaults, epoch, fmt.Sprintf("new data gets %d copies and stays in the trash for %d s", storage.Copies, storage.TrashTime))

	return true
}

func (c *StatusController) report(ctx context.Context, r controller.Writer, cluster config.Cluster, defaults bool) error {
	address, err := config.MasterAddress(cluster)
	if err != nil {
		return err
	}

	master, done := c.Master(address)
	defer done()

	spec, queryErr := queryStatus(ctx, master, cluster)
	spec.DefaultsSet = defaults
	queryErr = errors.Join(queryErr, c.forgetRemoved(ctx, master, cluster, spec.Chunkservers))

	err = safe.WriterModify(ctx, r, resources.NewMooseFSStatus(), func(res *resources.MooseFSStatus) error {
		if queryErr == nil {
			*res.TypedSpec() = spec
		} else {
			// Keep the last known values.
			res.TypedSpec().Error = queryErr.Error()
		}

		return nil
	})
	if err != nil {
		return fmt.Errorf("write storage status: %w", err)
	}

	return nil
}

// queryStatus queries the master and combines the responses.
func queryStatus(ctx context.Context, master Master, cluster config.Cluster) (resources.MooseFSStatusSpec, error) {
	info, err := master.Info(ctx)
	if err != nil {
		return resources.MooseFSStatusSpec{}, err
	}

	chunkservers, err1 := master.Chunkservers(ctx)
	sessions, err2 := master.Sessions(ctx)
	metaloggers, err3 := master.Metaloggers(ctx)
	health, err4 := master.Health(ctx)

	err = errors.Join(err1, err2, err3, err4)
	if err != nil {
		return resources.MooseFSStatusSpec{}, err
	}

	spec := resources.MooseFSStatusSpec{
		Version: info.Version.String(), MetaVersion: info.MetaVersion, Asked: info.Now,
		TotalSpace: info.TotalSpace, FreeSpace: info.AvailSpace, TrashSpace: info.TrashSpace,
		Chunks: health.Chunks, Missing: health.Missing, Endangered: health.Endangered,
		Undergoal: health.Undergoal, Settled: health.Settled,
	}

	for _, session := range sessions {
		if session.Connected {
			spec.Sessions++
		}
	}

	for _, cs := range chunkservers {
		spec.Chunkservers = append(spec.Chunkservers, resources.ChunkserverStatus{
			Address: cs.Address.String(), Node: nodeName(cluster, cs.Address.Addr()),
			Connected: cs.Connected, Maintenance: cs.Maintenance, Version: cs.Version.String(),
			Used: cs.Used, Total: cs.Total, Chunks: cs.Chunks, Errors: cs.Errors,
		})
	}

	for _, ml := range metaloggers {
		// A follower's feed uses the same protocol.
		if ml.Version == protocol.StreamVersion {
			continue
		}

		spec.Metaloggers = append(spec.Metaloggers, resources.ConnectedMetalogger{
			Address: ml.Address.String(), Node: nodeName(cluster, ml.Address), Version: ml.Version.String(),
		})
	}

	// The master returns them in hash table order.
	slices.SortFunc(spec.Chunkservers, func(a, b resources.ChunkserverStatus) int { return strings.Compare(a.Address, b.Address) })
	slices.SortFunc(spec.Metaloggers, func(a, b resources.ConnectedMetalogger) int { return strings.Compare(a.Address, b.Address) })

	return spec, nil
}

// nodeName returns the name of the node with the address, or "" for a server outside the cluster.
func nodeName(cluster config.Cluster, address netip.Addr) string {
	for _, m := range cluster.Nodes {
		if m.Address == address {
			return m.Name
		}
	}

	return ""
}

func masterStatusInput() controller.Input {
	return resources.Input(resources.MasterStatusType, resources.MasterStatusID)
}
