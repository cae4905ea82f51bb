package operations

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/constants"
	"antler/api/reasons"
	"antler/services/host/wait"
	"antler/services/mfs/protocol"
	"antler/services/operations/apierror"
)

// finish waits until the imported chunks are in service. The nodes adopt their stores by themselves.
func (i *importer) finish(ctx context.Context) error {
	for last := ""; ; {
		done, pending := i.tryFinish(ctx)
		if pending == nil {
			return i.progress(done)
		}

		if pending.Error() != last {
			last = pending.Error()

			if err := i.waiting("%s", last); err != nil {
				return err
			}
		}

		if err := wait.Sleep(ctx, time.Second); err != nil {
			return apierror.Wrap(err, importOperation+": "+last)
		}
	}
}

// tryFinish returns the final progress message, or what the import is waiting for.
func (i *importer) tryFinish(ctx context.Context) (*antlerv1.Progress, error) {
	status, err := i.runner.options.Cluster.Status(ctx)
	if err != nil {
		return nil, err
	}

	if status.GetServing().GetNode() == "" {
		return nil, errors.New("no master is active")
	}

	for _, problem := range status.GetProblems() {
		if problem.GetReason() == string(reasons.ChunkStoreFailed) {
			return nil, fmt.Errorf("%s has yet to adopt %s; `antlerctl status` shows any error", problem.GetNode(), problem.GetSubject())
		}
	}

	master := i.runner.options.Imports.Master

	servers, err := master.Chunkservers(ctx)
	if err == nil {
		err = i.checkRegistered(ctx, servers)
	}

	// The metadata lists the old chunkservers. While it waits for them, the master postpones copies and final errors.
	for _, server := range servers {
		if err == nil && !server.Connected {
			err = master.ForgetChunkserver(ctx, server.Address)
		}
	}

	if err == nil {
		err = i.checkMounted(ctx)
	}

	return &antlerv1.Progress{Done: true, Node: status.GetServing().GetNode(), Epoch: status.GetAuthority().GetEpoch()}, err
}

// checkRegistered returns an error until every chunkserver has reported its chunks to the master.
func (i *importer) checkRegistered(ctx context.Context, servers []protocol.Chunkserver) error {
	for _, member := range i.runner.options.Config.Cluster.WithRole(config.RoleChunkserver) {
		// A chunkserver reports no space while it scans.
		if !slices.ContainsFunc(servers, func(s protocol.Chunkserver) bool {
			return s.Address.Addr() == member.Address && s.Connected && s.Total > 0
		}) {
			return fmt.Errorf("the chunkserver on %s is starting and scanning its stores", member.Name)
		}
	}

	found, err := i.runner.options.Imports.Master.Health(ctx)
	if err == nil && (!found.Settled || found.Missing > 0 && !i.request.GetAcceptLoss()) {
		err = fmt.Errorf("the chunkservers are registering: %d of %d chunks so far", found.Chunks-found.Missing, found.Chunks)
	}

	return err
}

// checkMounted returns an error until the mounts of every node have connected. Before its first session, a mount fails
// with EIO instead of waiting (sessionlost in mastercomm.c).
func (i *importer) checkMounted(ctx context.Context) error {
	sessions, err := i.runner.options.Imports.Master.Sessions(ctx)
	if err != nil {
		return err
	}

	for _, member := range i.runner.options.Config.Cluster.Nodes {
		lacks := func(role config.Role, path string) bool {
			return member.Has(role) && !slices.ContainsFunc(sessions, func(s protocol.Session) bool {
				return s.Connected && s.Address == member.Address && s.Path == path
			})
		}

		if lacks(config.RoleClient, constants.MountPath) || lacks(config.RoleMetadata, constants.AdminMountPath) {
			return fmt.Errorf("the mounts on %s are connecting", member.Name)
		}
	}

	return nil
}
