package operations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/services/health"
	"antler/services/mfs/files"
	"antler/services/operations/apierror"
)

// sourcesTimeout is the time that a node has to become reachable and read its changelogs.
const sourcesTimeout = 15 * time.Second

// ReplicaSource returns the name of the metadata source that is the node's replica.
func ReplicaSource(node string) string { return node + "/replica" }

// ListSources returns the metadata sources of the cluster, or of this node only. They are sorted by version, highest
// first, except that sources superseded by a forced failover or a restore come last.
func (r *Runner) ListSources(ctx context.Context, request *antlerv1.ListSourcesRequest) (*antlerv1.ListSourcesResponse, error) {
	view, err := r.view(ctx, "list metadata sources")
	if err != nil {
		return nil, err
	}

	reply := &antlerv1.ListSourcesResponse{ServedVersion: view.Authority.MetaVersion, ServedId: view.Authority.MetadataID}

	for _, source := range r.options.Metadata.Sources() {
		reply.Sources = append(reply.Sources, sourceToAPI(view, source))
	}

	if !request.GetLocal() {
		r.addPeerSources(ctx, reply)
		addUnreadableReplicas(view, reply)
	}

	slices.SortStableFunc(reply.Sources, func(a, b *antlerv1.MetadataSource) int { return cmp.Compare(b.Version, a.Version) })

	var valid, superseded []*antlerv1.MetadataSource

	for _, source := range reply.Sources {
		if !source.Current {
			source.LostChanges = lostChanges(view, source.Version)
		}

		warning := supersededWarning(view, source)
		if warning == "" {
			valid = append(valid, source)

			continue
		}

		source.Problem = cmp.Or(source.Problem, warning)
		superseded = append(superseded, source)
	}

	reply.Sources = append(valid, superseded...)

	return reply, nil
}

// supersededWarning returns a warning if an operator forced an epoch after the source's last change, or "". Such a source
// lacks every change since then, even if its version is the highest.
func supersededWarning(view health.View, source *antlerv1.MetadataSource) string {
	forced := view.Authority.LastForced()
	forcedAt := time.Unix(forced.At, 0)

	if forced.Epoch == 0 || source.Time == nil || source.Name == ReplicaSource(view.ActiveNode()) || !source.Time.AsTime().Before(forcedAt) {
		return ""
	}

	return fmt.Sprintf("it predates the forced failover or restore by %s at %s, and lacks all changes since then",
		forced.Who, forcedAt.UTC().Format(time.RFC3339))
}

func sourceToAPI(view health.View, source files.Source) *antlerv1.MetadataSource {
	return &antlerv1.MetadataSource{
		Name: source.Name, Path: source.Path, Version: source.Version, MetadataId: source.ID, Problem: source.Problem,
		Time: health.Timestamp(source.Time), LostChanges: lostChanges(view, source.Version),
	}
}

// lostChanges returns how many served changes a source of the given version lacks, as far as Raft has recorded them.
func lostChanges(view health.View, version uint64) uint64 {
	return max(view.Authority.MetaVersion, version) - version
}

// addPeerSources adds the sources of the other nodes, and the names of the nodes that do not respond in time.
func (r *Runner) addPeerSources(ctx context.Context, reply *antlerv1.ListSourcesResponse) {
	ctx, cancel := context.WithTimeout(ctx, sourcesTimeout)
	defer cancel()

	nodes := r.options.Config.Cluster.Nodes
	sources, errs := make([][]*antlerv1.MetadataSource, len(nodes)), make([]error, len(nodes))

	var group sync.WaitGroup

	for i, member := range nodes {
		if member.Name != r.options.Config.Node.Name {
			group.Go(func() { sources[i], errs[i] = r.options.Peers.Sources(ctx, member.Name) })
		}
	}

	group.Wait()

	for i, member := range nodes {
		reply.Sources = append(reply.Sources, sources[i]...)

		if errs[i] != nil {
			reply.Silent = append(reply.Silent, member.Name)
		}
	}
}

// addUnreadableReplicas adds the replicas that no node has listed. DRBD allows reading a replica only while it is primary.
func addUnreadableReplicas(view health.View, reply *antlerv1.ListSourcesResponse) {
	for _, member := range view.ReplicaNodes() {
		name := ReplicaSource(member.Name)
		if slices.ContainsFunc(reply.Sources, func(source *antlerv1.MetadataSource) bool { return source.Name == name }) {
			continue
		}

		source := describeReplica(view, member.Name)
		source.Name = name
		reply.Sources = append(reply.Sources, source)
	}
}

// describeReplica describes an unreadable replica from the replicated state and its node's report.
func describeReplica(view health.View, node string) *antlerv1.MetadataSource {
	report := view.Reports[node]
	upToDate := slices.Contains(view.Authority.UpToDate, node)

	switch {
	case !view.Authority.Formatted:
		return &antlerv1.MetadataSource{Note: "it has no file system yet"}
	case report.Alive && view.Cluster.VotersAreReplicas():
		// Such a replica is always readable, so its node would have listed it.
		replica := report.Report.Replica

		return &antlerv1.MetadataSource{Problem: "its node found no metadata in it: " + cmp.Or(replica.Error, "it is "+cmp.Or(replica.Phase, "starting"))}
	case upToDate && report.Alive && report.Report.Replica.Disk == "Inconsistent":
		// A newly created replica is Inconsistent. So is a resync target, but that is never recorded as up to date.
		return &antlerv1.MetadataSource{Problem: "its disk is blank, but the previous disk was up to date: if that still exists, put it back first"}
	case upToDate && !report.Alive:
		return &antlerv1.MetadataSource{Problem: "it is up to date, but its node is unreachable: bring the node back first"}
	case view.ActiveNode() == "" && failedToActivate(view, node):
		return &antlerv1.MetadataSource{
			Problem: fmt.Sprintf("the master failed to start from it: %s; `antlerctl metadata restore %s` shows what it can still recover",
				view.Authority.GiveUps[node].Reason, ReplicaSource(node)),
		}
	case upToDate && view.ActiveNode() == "":
		return &antlerv1.MetadataSource{Current: true, Note: "it is up to date: try to make this node active first"}
	case upToDate:
		return &antlerv1.MetadataSource{Current: true, Note: "it has every acknowledged write; it is readable only while its node is active"}
	default:
		return &antlerv1.MetadataSource{
			Problem: "it lacks acknowledged writes and is readable only while its node is active; DRBD disk state: " + orNone(report.Report.Replica.Disk),
		}
	}
}

// failedToActivate reports whether the node's last attempt to run the active master failed.
func failedToActivate(view health.View, node string) bool {
	release := view.Authority.GiveUps[node]

	return release.Failed && release.Streak > 0
}

// FetchLocal calls each with the files of a source on this node. If the source is the local replica, and that is
// unmounted because the master failed to start from it, FetchLocal copies it to a backup and reads the backup.
func (r *Runner) FetchLocal(ctx context.Context, name string, each func(file string, chunk []byte) error) error {
	err := r.options.Metadata.Fetch(name, each)
	if !errors.Is(err, files.ErrNoSource) || name != ReplicaSource(r.options.Config.Node.Name) {
		return apierror.Wrap(err, "")
	}

	view, viewErr := r.options.Cluster.View(ctx)
	if viewErr != nil || view.ActiveNode() != "" || !failedToActivate(view, view.Self) {
		return apierror.Wrap(err, "")
	}

	backup, err := r.options.Metadata.SaveAside(ctx)
	if err != nil {
		return apierror.Wrap(err, "")
	}

	return apierror.Wrap(r.options.Metadata.Fetch(backup.Name, each), "")
}
