package operations

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/reasons"
	"antler/services/health"
	"antler/services/mfs/files"
	"antler/services/mfs/protocol"
	"antler/services/operations/apierror"
)

const importOperation = "import metadata"

// stopMasterHint leads to metadata that needs no changelog. MooseFS 4 cannot replay all changes of MooseFS 3.
const stopMasterHint = "stop the old master, or run its `mfsmaster -a restore` if it has crashed, and copy the directory again"

// Imports is what an import needs besides the dependencies of a restore.
type Imports struct {
	// Dir is the backup directory in which uploads are kept.
	Dir string
	// StoreDir returns the directory with the chunks of a store that has `import` set.
	StoreDir func(config.ChunkStore) (string, error)
	// Master is the active master, on whichever node.
	Master ImportMaster
}

// ImportMaster is the part of protocol.Client that an import needs.
type ImportMaster interface {
	Chunkservers(ctx context.Context) ([]protocol.Chunkserver, error)
	Health(ctx context.Context) (protocol.Health, error)
	Sessions(ctx context.Context) ([]protocol.Session, error)
	ForgetChunkserver(ctx context.Context, address netip.AddrPort) error
}

// Upload keeps the files that receive adds as a source on this node, and returns its name.
func (r *Runner) Upload(ctx context.Context, receive func(add func(file string, chunk []byte) error) error) (string, error) {
	view, err := r.view(ctx, importOperation)
	if err != nil {
		return "", err
	}

	if err = checkAwaitsImport(view); err != nil {
		return "", err
	}

	if !r.restoring.TryLock() {
		return "", restoreInProgress(view.Self)
	}
	defer r.restoring.Unlock()

	source, err := files.KeepUpload(view.Self, r.options.Imports.Dir, receive)

	return source, apierror.Wrap(err, "upload metadata")
}

// checkAwaitsImport returns an error if the cluster has a file system, or is about to create one.
func checkAwaitsImport(view health.View) error {
	if !view.Authority.Formatted && view.Cluster.Metadata.AwaitRestore {
		return nil
	}

	return apierror.Precondition(reasons.HasFileSystem, importOperation+": this cluster already has a file system, and two cannot be merged",
		"import into a new cluster that has metadata.awaitRestore from its first start: see docs/operate/import.md")
}

// Import is a restore onto a new cluster that first compares the source with the chunks of all nodes. Without Confirm it
// ends with the plan. It runs on the target node; any other node forwards the request.
func (r *Runner) Import(ctx context.Context, operator string, request *antlerv1.ImportRequest, send func(*antlerv1.ImportResponse) error) error {
	view, err := r.view(ctx, importOperation)
	if err != nil {
		return err
	}

	i := &importer{runner: r, request: request, send: send, start: r.options.Now()}

	if request.GetConfirm() != "" {
		if view.Authority.Formatted && strings.HasPrefix(view.Authority.LastForced().Why, i.auditPrefix()) {
			return i.finish(ctx)
		}

		if err = requireReason(request.GetReason()); err != nil {
			return err
		}
	}

	if err = checkAwaitsImport(view); err != nil {
		return err
	}

	asRestore := &antlerv1.RestoreRequest{Source: request.GetSource(), Target: request.GetTarget(), Reason: i.auditPrefix() + request.GetReason()}

	if request.Target, err = restoreTarget(view, asRestore); err != nil {
		return err
	}

	if request.GetTarget() != view.Self {
		return r.options.Peers.Import(ctx, request.GetTarget(), request, send)
	}

	if !r.restoring.TryLock() {
		return restoreInProgress(view.Self)
	}
	defer r.restoring.Unlock()

	return i.run(ctx, &restore{runner: r, view: view, operator: operator, request: asRestore, send: i.relay})
}

// importer is the state of one Import call.
type importer struct {
	runner  *Runner
	request *antlerv1.ImportRequest
	send    func(*antlerv1.ImportResponse) error
	start   time.Time
}

// auditPrefix begins the recorded reason, by which any node recognizes a repeated request.
func (i *importer) auditPrefix() string { return "import " + i.request.GetConfirm() + ": " }

func (i *importer) run(ctx context.Context, steps *restore) error {
	source, err := steps.stage(ctx)
	if err != nil {
		return err
	}

	if err = steps.rebuild(ctx, source, stopMasterHint); err != nil {
		return err
	}

	plan, err := i.plan(ctx, source)

	switch {
	case err != nil:
		return err
	case i.request.GetConfirm() == "":
		return i.send(&antlerv1.ImportResponse{Plan: plan})
	case i.request.GetConfirm() != plan.GetId():
		return apierror.Precondition(reasons.OtherPlan, importOperation+": the metadata or the chunk stores are not those of the confirmed plan",
			"review the plan again: run the command without --confirm")
	case len(plan.GetLosses()) > 0 && !i.request.GetAcceptLoss():
		return apierror.Precondition(reasons.ImportLoses, importOperation+": "+strings.Join(plan.GetLosses(), "; "),
			"nothing was changed; correct that, or add --accept-loss")
	}

	// Listing the chunks can take minutes, and another node may have begun an import meanwhile.
	if err = steps.recheck(ctx); err != nil {
		return err
	}

	if err = checkAwaitsImport(steps.view); err != nil {
		return err
	}

	if err = steps.commit(ctx, source); err != nil {
		return err
	}

	return i.finish(ctx)
}

// relay passes on the progress of the restore, whose end is not yet that of the import.
func (i *importer) relay(reply *antlerv1.RestoreResponse) error {
	if reply.GetProgress().GetDone() {
		return nil
	}

	return i.progress(reply.GetProgress())
}

func (i *importer) waiting(format string, args ...any) error {
	return i.progress(&antlerv1.Progress{Waiting: fmt.Sprintf(format, args...)})
}

func (i *importer) progress(progress *antlerv1.Progress) error {
	progress.Elapsed = durationpb.New(i.runner.options.Now().Sub(i.start))

	return i.send(&antlerv1.ImportResponse{Progress: progress})
}
