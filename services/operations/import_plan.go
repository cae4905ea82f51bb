package operations

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/reasons"
	"antler/api/resources"
	"antler/services/mfs/chunks"
	"antler/services/mfs/files"
	"antler/services/operations/apierror"
)

// chunkBatch is the number of chunk files in one message.
const chunkBatch = 16384

// ListChunks sends the chunk files of all stores of this node. It fails if one cannot be read, because that store may
// hold the only evidence that the metadata is stale.
func (r *Runner) ListChunks(ctx context.Context, send func(*antlerv1.ListChunksResponse) error) error {
	view, err := r.view(ctx, "list chunks")
	if err != nil {
		return err
	}

	for index, store := range r.options.Config.Node.Chunks {
		dir, err := r.storeDir(store, view.Stores[strconv.Itoa(index)])
		if err == nil {
			err = listStore(ctx, store.Location(), dir, send)
		}

		if err != nil {
			return apierror.Wrap(cmp.Or(ctx.Err(), apierror.Precondition(reasons.StoreUnreadable,
				fmt.Sprintf("list the chunks of %s on %s: %v", store.Location(), view.Self, err),
				"correct that and retry; if the store is lost, remove it from the configuration")), "list chunks")
		}
	}

	return nil
}

func (r *Runner) storeDir(store config.ChunkStore, status resources.ChunkStoreStatusSpec) (string, error) {
	if status.Ready {
		return status.Path, nil
	}

	if store.Import {
		// The status has the cause of a failure.
		if dir, err := r.options.Imports.StoreDir(store); err == nil {
			return dir, nil
		}
	}

	return "", errors.New(cmp.Or(status.Error, "it is still being prepared"))
}

func listStore(ctx context.Context, name, dir string, send func(*antlerv1.ListChunksResponse) error) error {
	id, err := chunks.MetadataID(dir)
	if err != nil {
		return err
	}

	batch := &antlerv1.ListChunksResponse{Store: name, MetadataId: id}

	err = chunks.Walk(dir, func(file chunks.File) error {
		batch.Ids, batch.Versions = append(batch.Ids, file.ID), append(batch.Versions, file.Version)
		if len(batch.Ids) < chunkBatch {
			return ctx.Err()
		}

		full := batch
		batch = &antlerv1.ListChunksResponse{Store: name, MetadataId: id}

		return send(full)
	})
	if err != nil {
		return err
	}

	return send(batch)
}

// plan compares the rebuilt source with the chunks and the other sources of all nodes.
func (i *importer) plan(ctx context.Context, source files.Source) (*antlerv1.ImportPlan, error) {
	table, err := chunks.ReadTable(filepath.Join(i.runner.options.StagePath, "metadata.mfs"))
	if err != nil {
		return nil, apierror.Wrap(err, importOperation)
	}

	list, err := i.runner.ListSources(ctx, &antlerv1.ListSourcesRequest{})
	if err != nil {
		return nil, err
	}

	if silent := list.GetSilent(); len(silent) > 0 {
		return nil, apierror.New(codes.Unavailable, reasons.NodeUnreachable,
			fmt.Sprintf("%s: %s is unreachable, and may have newer chunks or metadata", importOperation, silent[0]), "start all nodes, and retry")
	}

	plan := &antlerv1.ImportPlan{Source: source.Name, MetadataId: source.ID, Version: source.Version, Target: i.request.GetTarget()}

	for _, member := range i.runner.options.Config.Cluster.WithRole(config.RoleChunkserver) {
		if err = i.addStores(ctx, member.Name, table, plan); err != nil {
			return nil, err
		}
	}

	plan.Chunks, plan.MissingChunks = table.Count()
	addLosses(plan, list, i.request.GetUnclean())
	plan.Id = planID(plan)

	return plan, nil
}

// addStores adds the node's chunk files to the table, and its stores to the plan.
func (i *importer) addStores(ctx context.Context, node string, table *chunks.Table, plan *antlerv1.ImportPlan) error {
	if err := i.waiting("listing the chunks on %s", node); err != nil {
		return err
	}

	var (
		store   *antlerv1.ImportStore
		foreign error
	)

	add := func(batch *antlerv1.ListChunksResponse) error {
		if id := batch.GetMetadataId(); id != plan.GetMetadataId() && (id != 0 || len(batch.GetIds()) > 0) {
			foreign = apierror.Precondition(reasons.ForeignMetadata,
				fmt.Sprintf("%s: the chunks of %s on %s belong to the file system %016X, but the metadata to %016X",
					importOperation, batch.GetStore(), node, id, plan.GetMetadataId()),
				"use the metadata of that store's master, or remove the store from the configuration")

			return foreign
		}

		if store == nil || store.GetStore() != batch.GetStore() {
			store = &antlerv1.ImportStore{Node: node, Store: batch.GetStore()}
			plan.Stores = append(plan.Stores, store)
		}

		counts := [...]*uint64{chunks.Current: &store.Current, chunks.Obsolete: &store.Obsolete, chunks.Newer: &store.Newer}
		for n, id := range batch.GetIds() {
			*counts[table.Add(chunks.File{ID: id, Version: batch.GetVersions()[n]})]++
		}

		return nil
	}

	if node != plan.GetTarget() {
		return i.runner.options.Peers.ListChunks(ctx, node, add)
	}

	err := i.runner.ListChunks(ctx, add)

	return cmp.Or(foreign, err)
}

// addLosses adds every sign that the metadata is stale, or that chunks are missing.
func addLosses(plan *antlerv1.ImportPlan, list *antlerv1.ListSourcesResponse, unclean bool) {
	add := func(applies bool, format string, args ...any) {
		if applies {
			plan.Losses = append(plan.Losses, fmt.Sprintf(format, args...))
		}
	}

	newer, highest := uint64(0), plan.GetVersion()

	for _, store := range plan.GetStores() {
		newer += store.GetNewer()
	}

	for _, other := range list.GetSources() {
		if other.GetMetadataId() == plan.GetMetadataId() && other.GetVersion() > highest {
			plan.NewerSource, highest = other.GetName(), other.GetVersion()
		}
	}

	add(newer > 0, "the metadata is stale, and MooseFS would discard the newer chunk files (%d): use the metadata from the master's last stop", newer)
	add(plan.GetMissingChunks() > 0, "the stores lack %d of %d chunks, so some files would be unreadable: add all old disks to the configuration",
		plan.GetMissingChunks(), plan.GetChunks())
	add(plan.GetNewerSource() != "", "%s has later changes, up to version %d: import that with --source", plan.GetNewerSource(), highest)
	add(list.GetServedVersion() > plan.GetVersion(), "the quorum has already recorded version %d: import that metadata", list.GetServedVersion())
	add(unclean, "the metadata is not from a cleanly stopped master, and may lack its last changes: %s", stopMasterHint)
}

// planID omits the source's name and the target, which depend on the node that answers.
func planID(plan *antlerv1.ImportPlan) string {
	facts := fmt.Appendln(nil, plan.GetMetadataId(), plan.GetVersion(), plan.GetLosses())
	for _, s := range plan.GetStores() {
		facts = fmt.Appendln(facts, s.GetNode(), s.GetStore(), s.GetCurrent(), s.GetObsolete(), s.GetNewer())
	}

	return fmt.Sprintf("%.6x", sha256.Sum256(facts))
}
