package operations

import (
	"context"
	"fmt"
	"slices"

	"antler/api/config"
	"antler/api/reasons"
	"antler/api/resources"
	"antler/services/operations/apierror"
)

// checkKeepsChunks rejects a configuration that omits a chunk store or a chunkserver whose copies are still needed.
func (r *Runner) checkKeepsChunks(ctx context.Context, next *config.Config, force bool) error {
	if r.options.Drains == nil {
		return nil
	}

	stores, err := r.chunkStores(ctx)
	if err != nil {
		return err
	}

	for i, store := range stores {
		kept := slices.IndexFunc(next.Node.Chunks, func(c config.ChunkStore) bool { return sameLocation(c.Location(), store.Configured) })

		switch {
		case kept < 0:
			err = r.checkStoreRemovable(ctx, store, force)
		case r.options.Config.Node.Chunks[i].Import && !next.Node.Chunks[kept].Import:
			err = checkImportRemovable(store)
		}

		if err != nil {
			return err
		}
	}

	// Each node guards its own stores even with force. This check keeps a refused change from reaching only some nodes.
	for _, member := range r.options.Config.Cluster.WithRole(config.RoleChunkserver) {
		future, stays := next.Cluster.Member(member.Name)
		if force || member.Name == next.Node.Name || future.Has(config.RoleChunkserver) {
			continue
		}

		if err := r.checkChunkserverRemovable(ctx, member, stays); err != nil {
			return err
		}
	}

	return nil
}

// checkStoreRemovable accepts a drained store. force applies only to a store with an error, which may never drain.
func (r *Runner) checkStoreRemovable(ctx context.Context, store chunkStore, force bool) error {
	node := r.options.Config.Node.Name

	switch {
	case store.State == resources.StoreDrained, force && store.Error != "":
		return nil
	case store.State == resources.StoreFailed:
		return r.checkNothingMissing(ctx, store.Configured+" on "+node)
	case store.State == resources.StoreStarting, store.State == resources.StoreVerifying:
		return r.storeNotKnown(store)
	}

	return apierror.Precondition(reasons.NotDrained,
		fmt.Sprintf("this configuration removes %s from %s, but it is not drained (chunks: %d)", store.Configured, node, store.Chunks),
		fmt.Sprintf("first run `antlerctl disk drain -n %s %s`; nothing was changed", node, store.Configured))
}

// checkImportRemovable keeps the key `import` on a store that serves chunks, which are not found without it.
func checkImportRemovable(store chunkStore) error {
	if store.State == resources.StoreDrained || store.State == resources.StoreFailed {
		return nil
	}

	return apierror.Precondition(reasons.NotDrained,
		"this configuration removes `import: true` from "+store.Configured+", which needs that key to serve its chunks",
		"keep the key, or drain the store first; nothing was changed")
}

// checkChunkserverRemovable checks another node, which loses the role or, unless it stays, leaves the cluster.
func (r *Runner) checkChunkserverRemovable(ctx context.Context, member config.Member, stays bool) error {
	placement, err := r.settledPlacement(ctx)
	if err != nil {
		return err
	}

	switch server, connected := placement.Connected(member.Address); {
	case !connected:
		return r.checkNothingMissing(ctx, "the chunkserver "+member.Name)
	case server.Total > 0 || server.Chunks > 0 || server.MarkedChunks > 0 && placement.Pending > 0:
		return apierror.Precondition(reasons.NotDrained,
			fmt.Sprintf("this configuration removes the chunkserver %s, but it is not drained (chunks: %d)", member.Name, server.Chunks+server.MarkedChunks),
			fmt.Sprintf("first run `antlerctl disk drain -n %s --all`; nothing was changed", member.Name))
	case !stays:
		return apierror.Precondition(reasons.NotDrained, "this configuration omits "+member.Name+", whose chunkserver is still running",
			"first keep its entry without the role chunkserver, and configure all nodes; nothing was changed")
	}

	return nil
}

// checkNothingMissing rejects the removal of something unavailable while it may hold the only copy of a chunk.
func (r *Runner) checkNothingMissing(ctx context.Context, removed string) error {
	placement, err := r.settledPlacement(ctx)
	if err != nil || placement.Missing == 0 {
		return err
	}

	return apierror.Precondition(reasons.NotDrained,
		fmt.Sprintf("this configuration removes %s, which is unavailable and may hold the only copy of missing chunks (%d)", removed, placement.Missing),
		"bring it back and drain it, or give those chunks up with --force; nothing was changed")
}
