package operations

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/reasons"
	"antler/api/resources"
	"antler/services/health"
	"antler/services/mfs/files"
	"antler/services/operations/apierror"
)

// Restore re-forms the cluster from a metadata source. Without LoseAfter it sends only the plan. It runs on the target
// node; any other node forwards the request.
func (r *Runner) Restore(ctx context.Context, operator string, request *antlerv1.RestoreRequest, send func(*antlerv1.RestoreResponse) error) error {
	view, err := r.view(ctx, "restore metadata")
	if err != nil {
		return err
	}

	if view.Authority.MetadataID == 0 && files.IsUpload(request.GetSource()) {
		return apierror.BadField("source", "must be compared with the chunks first: use `antlerctl metadata import --source`")
	}

	target, err := restoreTarget(view, request)
	if err != nil {
		return err
	}

	if target != view.Self {
		return r.options.Peers.Restore(ctx, target, &antlerv1.RestoreRequest{
			Source: request.GetSource(), Target: target, LoseAfter: request.GetLoseAfter(), Reason: request.GetReason(),
		}, send)
	}

	if !r.restoring.TryLock() {
		return restoreInProgress(target)
	}
	defer r.restoring.Unlock()

	return (&restore{runner: r, view: view, operator: operator, request: request, send: send}).run(ctx)
}

// restoreTarget validates the request and returns its target, which defaults to a node with a running replica.
func restoreTarget(view health.View, request *antlerv1.RestoreRequest) (string, error) {
	if node := view.ActiveNode(); node != "" {
		return "", apierror.Precondition(reasons.Serving,
			fmt.Sprintf("restore metadata: %s is active with metadata version %d", node, view.Authority.MetaVersion),
			"live metadata cannot be replaced; to copy it, use `antlerctl metadata backup`")
	}

	// A committed restore continues even if its caller has disconnected.
	if view.Reports[view.Authority.Holder].Alive && !view.Authority.Formatted && view.Authority.MetaVersion > 0 {
		return "", restoreInProgress(view.Authority.Holder)
	}

	if request.GetLoseAfter() != 0 {
		if err := requireReason(request.GetReason()); err != nil {
			return "", err
		}
	}

	if target := request.GetTarget(); target != "" {
		return target, checkReplicaNode(view, "target", target)
	}

	for _, member := range view.ReplicaNodes() {
		if report := view.Reports[member.Name]; report.Alive && report.Report.Replica.Phase == string(resources.ReplicaPhaseUp) {
			return member.Name, nil
		}
	}

	return "", apierror.Precondition(reasons.NoReplica, "restore metadata: no metadata node has a running replica",
		"give one of them a blank disk at the configured path; `antlerctl status` shows what is wrong with its current disk")
}

func restoreInProgress(node string) error {
	return apierror.Precondition(reasons.Restoring, "restore metadata: another restore is in progress on "+node,
		"wait for it to finish: watch `antlerctl events -f`")
}

// restore is the state of one Restore call on the target node.
type restore struct {
	runner   *Runner
	view     health.View
	operator string
	request  *antlerv1.RestoreRequest
	send     func(*antlerv1.RestoreResponse) error
}

func (r *restore) run(ctx context.Context) error {
	source, err := r.stage(ctx)
	if err != nil {
		return err
	}

	confirmed := r.request.GetLoseAfter()
	if confirmed == 0 {
		return r.send(&antlerv1.RestoreResponse{Plan: r.plan(ctx, source)})
	}

	if confirmed != source.Version {
		return apierror.Precondition(reasons.OtherVersion,
			fmt.Sprintf("restore metadata: %s has version %d, not %d", source.Name, source.Version, confirmed),
			"review the plan again: run the command without --lose-after")
	}

	err = r.rebuild(ctx, source, "`antlerctl metadata sources` lists the other sources")
	if err != nil {
		return err
	}

	return r.commit(ctx, source)
}

// commit records the decision, and waits until this node serves the rebuilt source.
func (r *restore) commit(ctx context.Context, source files.Source) error {
	t := r.runner.newTransition("restore metadata from "+source.Name, r.view.Self, r.view, r.sendProgress)
	t.forced = true

	return t.run(ctx, func(ctx context.Context) error {
		return r.runner.options.Authority.Restore(ctx, r.view.Self, source.Version, source.ID, r.operator, r.request.GetReason())
	})
}

func (r *restore) sendProgress(progress *antlerv1.Progress) error {
	return r.send(&antlerv1.RestoreResponse{Progress: progress})
}

// stage copies the source to this node's staging directory and inspects the copy. It changes nothing else.
func (r *restore) stage(ctx context.Context) (files.Source, error) {
	name := r.request.GetSource()

	stage, err := files.NewStage(r.runner.options.StagePath)
	if err != nil {
		return files.Source{}, apierror.Wrap(err, "")
	}

	if node := files.NodeOf(name); node == r.view.Self {
		err = r.runner.FetchLocal(ctx, name, stage.Add)
	} else {
		err = r.runner.options.Peers.Fetch(ctx, node, &antlerv1.FetchRequest{Source: name}, stage.Add)
	}

	source, closeErr := stage.Close()

	if err == nil {
		err = apierror.Wrap(closeErr, "")
	}

	if err != nil {
		return files.Source{}, err
	}

	if id := r.view.Authority.MetadataID; id != 0 && source.ID != id {
		return files.Source{}, apierror.Precondition(reasons.ForeignMetadata,
			fmt.Sprintf("restore metadata: %s belongs to another file system (%016X; this cluster has %016X)", name, source.ID, id),
			"`antlerctl metadata sources` lists this cluster's sources; to restore a lost cluster, form a new one with "+
				"metadata.awaitRestore: see docs/runbooks/restore.md#onto-a-new-cluster")
	}

	source.Name = name

	return source, nil
}

// rebuild makes mfsmaster load the staged copy before anything is proposed to Raft. The hint applies if it cannot.
func (r *restore) rebuild(ctx context.Context, source files.Source, hint string) error {
	err := r.sendProgress(&antlerv1.Progress{Waiting: "mfsmaster is test-loading the copy"})
	if err != nil {
		return err
	}

	err = r.runner.options.Metadata.Rebuild(ctx, files.Stored{Version: source.Version, ID: source.ID})
	if err != nil {
		return apierror.Precondition(reasons.NotLoaded, fmt.Sprintf("restore metadata from %s: %v", source.Name, err),
			"nothing was changed; "+hint)
	}

	// Loading can take minutes, and a master may have become active meanwhile.
	return r.recheck(ctx)
}

// recheck updates the view, and checks that the restore is still allowed.
func (r *restore) recheck(ctx context.Context) (err error) {
	r.view, err = r.runner.view(ctx, "restore metadata")
	if err != nil {
		return err
	}

	_, err = restoreTarget(r.view, r.request)

	return err
}

// plan describes what the restore would lose, and which sources may be newer.
func (r *restore) plan(ctx context.Context, source files.Source) *antlerv1.RestorePlan {
	// If listing fails, list is nil and the plan names no other sources.
	list, _ := r.runner.ListSources(ctx, &antlerv1.ListSourcesRequest{})
	source.Time = lastChangeTime(source, list)

	plan := &antlerv1.RestorePlan{
		Source: sourceToAPI(r.view, source), Target: r.view.Self, ServedVersion: r.view.Authority.MetaVersion,
		GivenUp: restoreLosses(r.view, source),
	}

	for _, other := range list.GetSources() {
		upToDateReplica := strings.HasSuffix(other.Name, "/replica") && slices.Contains(r.view.Authority.UpToDate, files.NodeOf(other.Name))

		switch {
		case other.Version > source.Version && other.Name != source.Name:
			newer := fmt.Sprintf("%s has version %d", other.Name, other.Version)
			if warning := supersededWarning(r.view, other); warning != "" {
				newer += ", but " + warning
			}

			plan.Better = append(plan.Better, newer)
		case r.view.Authority.Formatted && other.Version == 0 && upToDateReplica:
			plan.Better = append(plan.Better, other.Name+": "+other.Note+other.Problem)
		}
	}

	for _, node := range list.GetSilent() {
		plan.Better = append(plan.Better, node+" is unreachable and may have newer metadata")
	}

	return plan
}

// lastChangeTime returns the time of the staged source's last change. The staged files bear the time of the copy, so it
// looks the original up in the list: by name, because the original may have grown since, or by version and ID, because
// the copy of an unmounted replica is listed under another name.
func lastChangeTime(staged files.Source, list *antlerv1.ListSourcesResponse) time.Time {
	for _, source := range list.GetSources() {
		same := source.GetVersion() == staged.Version && source.GetMetadataId() == staged.ID
		if (source.GetName() == staged.Name || same) && source.Time != nil {
			return source.GetTime().AsTime()
		}
	}

	return staged.Time
}

// restoreLosses lists what a restore from the source loses permanently.
func restoreLosses(view health.View, source files.Source) []string {
	changes := fmt.Sprintf("every change after version %d", source.Version)
	if served := view.Authority.MetaVersion; served > source.Version {
		changes = fmt.Sprintf("at least changes %d to %d, which Raft has recorded as served", source.Version, served-1)
	}

	others := "if that replica returns, it is not connected automatically"
	if view.Cluster.VotersAreReplicas() {
		others = "every replica is replaced by the restored metadata"
	}

	return []string{
		fmt.Sprintf("%s; the source was last changed at %s", changes, formatTime(source.Time)),
		"the data of files created after that: mfsmaster deletes unknown chunks after a week",
		"changes that only another replica has: " + others,
	}
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }
