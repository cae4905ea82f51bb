// Package operations implements the operator's workflows: switchover and forced failover, metadata restore, split-brain
// resolution, membership changes, replica moves and volume release. It also checks the preconditions of a restart and of
// a configuration change.
//
// A workflow validates its request against a health.View, asks a service to act, and reports the outcome. A workflow
// that discards data first returns a plan, and acts only when the request names the loss. Its operator parameter is the
// caller's name, for the audit log.
//
// All errors are API errors (package apierror), apart from those of a send callback. Authorization is the server's job.
package operations

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/cosi-project/runtime/pkg/state"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/events"
	"antler/services/authority"
	"antler/services/eventlog"
	"antler/services/health"
	"antler/services/mfs/files"
	"antler/services/operations/apierror"
	"antler/services/volume"
)

// Authority proposes operator commands to Raft. Each method returns when the command is committed or rejected; the
// effects appear in resources.
type Authority interface {
	// SetTarget requests a switchover to the node.
	SetTarget(ctx context.Context, node string) error
	// ForceGrant grants an epoch to the node even if its replica is outdated.
	ForceGrant(ctx context.Context, node, operator, reason string) error
	// Restore grants an epoch to the node so that it re-forms the cluster from the metadata that it has staged.
	Restore(ctx context.Context, node string, metaVersion, metadataID uint64, operator, reason string) error
	// Discard discards the changes that only the node's replica has.
	Discard(ctx context.Context, node, operator, reason string) error
	// MoveReplica moves a replica from one node to another.
	MoveReplica(ctx context.Context, from, to, operator, reason string) error
	// SetTimingProfile records the timing profile with the given name.
	SetTimingProfile(ctx context.Context, name, operator, reason string) error
}

// Voters changes the Raft membership.
type Voters interface {
	// Replacement checks whether the node has lost its Raft store.
	Replacement(ctx context.Context, node string) (authority.Replacement, error)
	// ReplaceStore restores the node's vote. oldStore is the ID of the lost store.
	ReplaceStore(ctx context.Context, node, oldStore, operator, reason string) error
	// VoterChange returns the voters that must join and leave to match the configuration.
	VoterChange(ctx context.Context) (authority.VoterChange, error)
	// ChangeVoters applies that change.
	ChangeVoters(ctx context.Context, operator, reason string) (authority.VoterChange, error)
}

// Metadata accesses this node's copies of the MooseFS metadata.
type Metadata interface {
	// Sources returns the metadata sources that exist on this node.
	Sources() []files.Source
	// Fetch calls each with the chunks of the files that a restore from the source needs.
	Fetch(name string, each func(file string, chunk []byte) error) error
	// Save makes the local master dump its metadata.
	Save(ctx context.Context) error
	// SaveAside copies the unmounted local replica to a backup on this node.
	SaveAside(ctx context.Context) (files.Source, error)
	// Rebuild makes mfsmaster load the staged copy. It changes nothing else.
	Rebuild(ctx context.Context, want files.Stored) error
}

// Volumes is the part of the volume store that a release needs.
type Volumes interface {
	Get(ctx context.Context, name string) (volume.Volume, error)
	// Detach removes the node's attachment from the volume with this name and ID.
	Detach(ctx context.Context, name, id, node string) (volume.Volume, error)
}

// EndSessions removes a node's client sessions from the master, which releases their file locks. Sessions that the
// master considers connected are kept and counted.
type EndSessions func(ctx context.Context, node string) (ended, connected int, err error)

// Cluster observes the whole cluster.
type Cluster interface {
	// View returns this node's current view.
	View(ctx context.Context) (health.View, error)
	// Status returns the status merged from all reachable nodes.
	Status(ctx context.Context) (*antlerv1.ClusterStatus, error)
	// WatchEvents calls each with the events of all reachable nodes.
	WatchEvents(ctx context.Context, query eventlog.Query, each func(eventlog.Event) error) error
}

// Peers calls other nodes on behalf of the caller in ctx.
type Peers interface {
	// Sources returns the node's own metadata sources. It retries an unreachable node until ctx is done.
	Sources(ctx context.Context, node string) ([]*antlerv1.MetadataSource, error)
	Fetch(ctx context.Context, node string, request *antlerv1.FetchRequest, each func(file string, chunk []byte) error) error
	Restore(ctx context.Context, node string, request *antlerv1.RestoreRequest, send func(*antlerv1.RestoreResponse) error) error
	Import(ctx context.Context, node string, request *antlerv1.ImportRequest, send func(*antlerv1.ImportResponse) error) error
	ListChunks(ctx context.Context, node string, each func(*antlerv1.ListChunksResponse) error) error
	ResolveSplitBrain(ctx context.Context, node string, request *antlerv1.ResolveSplitBrainRequest) (*antlerv1.ResolveSplitBrainResponse, error)
}

// Options are the dependencies of a Runner.
type Options struct {
	Config  *config.Config
	State   state.State
	Events  events.Emitter
	Cluster Cluster
	Peers   Peers
	// A service may be nil if no workflow that needs it is called.
	Authority   Authority
	Voters      Voters
	Metadata    Metadata
	Imports     *Imports
	Exports     Exports
	Volumes     Volumes
	EndSessions EndSessions
	Disks       Disks
	Drains      Drains
	Placement   Placement
	// Redundancy is nil only in tests without chunks.
	Redundancy Redundancy
	// StagePath is the directory to which a restore copies its source.
	StagePath string
	// Now is the wall clock.
	Now func() time.Time
}

// Runner runs workflows on one node. It is safe for concurrent use.
type Runner struct {
	options Options
	// restoring serializes restores and their dry runs, which share StagePath.
	restoring sync.Mutex
}

// New returns a Runner.
func New(options Options) *Runner { return &Runner{options: options} }

// view returns this node's view, or an API error that names the operation.
func (r *Runner) view(ctx context.Context, operation string) (health.View, error) {
	view, err := r.options.Cluster.View(ctx)

	return view, apierror.Wrap(err, operation)
}

// requireReason rejects an empty justification for an audited command.
func requireReason(reason string) error {
	if strings.TrimSpace(reason) == "" {
		return apierror.BadField("reason", "is required for the audit log")
	}

	return nil
}

func orNone(text string) string { return cmp.Or(text, "none") }
