package operations

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	antlerv1 "antler/api/antler/v1"
	"antler/api/events"
	"antler/api/reasons"
	"antler/api/resources"
	"antler/services/health"
	"antler/services/mfs/protocol"
	"antler/services/operations/apierror"
)

// Drains is this node's record of the chunk stores that are being drained.
type Drains interface {
	Get() (resources.Drains, error)
	// Update stores the edits of change, unless that fails. Calls are serialized.
	Update(change func(resources.Drains) error) error
}

// Placement asks the active master where the chunks are.
type Placement func(ctx context.Context) (protocol.Placement, error)

type chunkStore = resources.ChunkStoreStatusSpec

// chunkStores returns this node's stores in the configured order.
func (r *Runner) chunkStores(ctx context.Context) ([]chunkStore, error) {
	if r.options.Drains == nil {
		return nil, nil
	}

	view, err := r.view(ctx, "list chunk stores")
	if err != nil {
		return nil, err
	}

	drains, err := r.options.Drains.Get()
	if err != nil {
		return nil, apierror.Wrap(err, "list chunk stores")
	}

	var stores []chunkStore

	for i, configured := range r.options.Config.Node.Chunks {
		store, known := view.Stores[strconv.Itoa(i)]
		store.Configured = configured.Location()

		// The status may predate the start or the end of a drain.
		if !known || store.Drain != drains[store.Configured] && store.State != resources.StoreFailed {
			store.State = resources.StoreStarting
		}

		store.Drain = drains[store.Configured]
		stores = append(stores, store)
	}

	return stores, nil
}

// ListChunkStores returns this node's chunk stores.
func (r *Runner) ListChunkStores(ctx context.Context) ([]*antlerv1.ChunkStore, error) {
	stores, err := r.chunkStores(ctx)

	var out []*antlerv1.ChunkStore

	for i, s := range stores {
		message := &antlerv1.ChunkStore{
			Name: s.Configured, State: string(s.State), Error: strings.ToValidUTF8(s.Error, "?"), LastErrorTime: health.Timestamp(s.LastError),
			SizeBytes: s.Size, UsedBytes: s.Used, FreeBytes: s.Free, ReserveBytes: s.Reserve, Chunks: s.Chunks,
			DrainTo: string(s.Drain), RemainingChunks: s.Remaining, HoldsReplica: s.Configured == r.options.Config.ReplicaLocation().Device,
		}

		if device := r.options.Config.Node.Chunks[i].Device; device != "" {
			message.Device, _ = filepath.EvalSymlinks(device) // empty if the disk is missing
		}

		out = append(out, message)
	}

	return out, err
}

// sameLocation reports whether two paths name the same device or directory.
func sameLocation(a, b string) bool {
	resolve := func(path string) string {
		// Any other path could lead into a mount that hangs.
		if path = filepath.Clean(path); strings.HasPrefix(path, "/dev/") {
			if resolved, err := filepath.EvalSymlinks(path); err == nil {
				return resolved
			}
		}

		return path
	}

	return resolve(a) == resolve(b)
}

// DrainDisk starts or cancels the drain of chunk stores of this node.
func (r *Runner) DrainDisk(ctx context.Context, operator string, request *antlerv1.DrainDiskRequest) (*antlerv1.DrainDiskResponse, error) {
	selected, err := r.selectStores(request)
	if err != nil {
		return nil, err
	}

	changed := false

	err = r.options.Drains.Update(func(drains resources.Drains) (err error) {
		before := maps.Clone(drains)

		if request.GetCancel() {
			maps.DeleteFunc(drains, func(name string, _ resources.DrainMode) bool { return slices.Contains(selected, name) })
		} else {
			err = r.addDrains(ctx, drains, selected)
		}

		changed = !maps.Equal(before, drains)

		return err
	})
	if err != nil {
		return nil, apierror.Wrap(err, "drain "+joinNames(selected))
	}

	switch {
	case changed && request.GetCancel():
		r.options.Events.Emit(events.DiskDrainCancelled, 0, operator+" cancelled the drain of "+joinNames(selected))
	case changed:
		r.options.Events.Emit(events.DiskDraining, 0, operator+" started to drain "+joinNames(selected))
	}

	stores, err := r.ListChunkStores(ctx)
	stores = slices.DeleteFunc(stores, func(s *antlerv1.ChunkStore) bool { return !slices.Contains(selected, s.GetName()) })

	return &antlerv1.DrainDiskResponse{Node: r.options.Config.Node.Name, Stores: stores, Changed: changed}, err
}

// selectStores returns the configured names of the stores in the request.
func (r *Runner) selectStores(request *antlerv1.DrainDiskRequest) ([]string, error) {
	node := r.options.Config.Node

	var configured, selected []string

	for _, store := range node.Chunks {
		configured = append(configured, store.Location())
	}

	switch {
	case request.GetAll() == (len(request.GetStores()) > 0):
		return nil, apierror.BadField("stores", "name either some chunk stores or all")
	case len(configured) == 0:
		return nil, apierror.BadField("stores", node.Name+" is not a chunkserver")
	case request.GetAll():
		return configured, nil
	}

	for _, name := range request.GetStores() {
		i := slices.IndexFunc(configured, func(store string) bool { return sameLocation(store, name) })
		if i < 0 {
			return nil, apierror.BadField("stores", fmt.Sprintf("%q is not a chunk store of %s, which has %s", name, node.Name, joinNames(configured)))
		}

		selected = append(selected, configured[i])
	}

	return selected, nil
}

// addDrains adds the selected stores, and chooses one destination for all drains of the node. The node's other disks
// come first: that needs no further chunkserver, and every chunk keeps all its copies meanwhile.
func (r *Runner) addDrains(ctx context.Context, drains resources.Drains, selected []string) error {
	if !slices.ContainsFunc(selected, func(name string) bool { return drains[name] != resources.DrainToCluster }) {
		return nil
	}

	stores, err := r.chunkStores(ctx)
	if err != nil {
		return err
	}

	var leaving, staying []chunkStore

	for _, store := range stores {
		switch {
		case store.State == resources.StoreStarting:
			return r.storeNotKnown(store)
		case store.Drain != "" || slices.Contains(selected, store.Configured):
			leaving = append(leaving, store)
		case store.Ready:
			staying = append(staying, store)
		}
	}

	mode := resources.DrainToNode

	if !fitsOnNode(leaving, staying) || slices.Contains(slices.Collect(maps.Values(drains)), resources.DrainToCluster) {
		placement, err := r.settledPlacement(ctx)
		if err != nil {
			return err
		}

		if err = checkRoom(placement, r.options.Config, staying); err != nil {
			return err
		}

		mode = resources.DrainToCluster
	}

	for _, store := range leaving {
		drains[store.Configured] = mode
	}

	return nil
}

func (r *Runner) storeNotKnown(store chunkStore) error {
	return apierror.Precondition(reasons.NotHealthy,
		fmt.Sprintf("the chunks of %s on %s have not been counted yet", store.Configured, r.options.Config.Node.Name),
		"retry shortly; `antlerctl status` shows whether the chunkserver and the master are running")
}

// settledPlacement returns the master's view, or NOT_HEALTHY while there is no reliable one.
func (r *Runner) settledPlacement(ctx context.Context) (protocol.Placement, error) {
	placement, err := r.options.Placement(ctx)

	switch {
	case err != nil:
		return placement, apierror.Precondition(reasons.NotHealthy, "cannot count the chunks: "+err.Error(), "see `antlerctl status`")
	case !placement.Settled:
		return placement, apierror.Precondition(reasons.NotHealthy, "chunkservers are still reporting their chunks", "retry shortly")
	}

	return placement, nil
}
