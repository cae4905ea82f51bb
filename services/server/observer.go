package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
	"antler/api/constants"
	"antler/api/reasons"
	"antler/services/authority"
	"antler/services/eventlog"
	"antler/services/health"
	"antler/services/operations/apierror"
)

// peerStatusTimeout is the default of Options.PeerStatusTimeout.
const peerStatusTimeout = time.Second

// observer collects the state and the events of this node and its peers. It implements operations.Cluster.
type observer struct {
	options           Options
	peers             *peers
	certificateExpiry time.Time
	// leaving shows the other nodes that this one intends to stop.
	leaving atomic.Bool
}

// View returns this node's current view of the cluster.
func (o *observer) View(ctx context.Context) (health.View, error) {
	report, err := authority.BuildReport(ctx, o.options.State, constants.Version)
	if err != nil {
		return health.View{}, fmt.Errorf("read the node's state: %w", err)
	}

	report.Leaving = o.leaving.Load()

	return health.Read(ctx, o.options.State, health.Local{
		Config: o.options.Config, Report: report, Events: o.options.Events, Now: o.options.Now(), CertificateExpiry: o.certificateExpiry,
	})
}

func (o *observer) localStatus(ctx context.Context) (*antlerv1.ClusterStatus, error) {
	view, err := o.View(ctx)
	if err != nil {
		return nil, err
	}

	return view.Status(), nil
}

// Status returns this node's status, merged with that of the peers that respond in time.
func (o *observer) Status(ctx context.Context) (*antlerv1.ClusterStatus, error) {
	local, err := o.localStatus(ctx)
	if err != nil {
		return nil, err
	}

	return health.Merge(local, o.peerStatuses(ctx, local)), nil
}

// peerStatuses returns the local status of each peer, in the order of the configuration. It skips peers that are known to
// be down, fail to respond in time, or are configured with another number of nodes.
func (o *observer) peerStatuses(ctx context.Context, local *antlerv1.ClusterStatus) []*antlerv1.ClusterStatus {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(o.options.PeerStatusTimeout, peerStatusTimeout))
	defer cancel()

	statuses := make([]*antlerv1.ClusterStatus, len(local.Nodes))

	var group sync.WaitGroup

	for i, node := range local.Nodes {
		if node.Name == o.options.Config.Node.Name || local.Authority.Quorum && !node.Alive {
			continue
		}

		group.Go(func() { statuses[i], _ = o.peers.status(ctx, node.Name) })
	}

	group.Wait()

	return slices.DeleteFunc(statuses, func(s *antlerv1.ClusterStatus) bool { return s == nil || len(s.Nodes) != len(local.Nodes) })
}

// WatchEvents calls each with the merged events of all nodes.
func (o *observer) WatchEvents(ctx context.Context, query eventlog.Query, each func(eventlog.Event) error) error {
	sources := map[string]eventlog.Source{}

	for _, member := range o.options.Config.Cluster.Nodes {
		if member.Name == o.options.Config.Node.Name {
			sources[member.Name] = o.options.Events.Watch
		} else {
			sources[member.Name] = o.peers.events(member.Name)
		}
	}

	return eventlog.Merge(ctx, sources, query, o.options.RetryInterval, each)
}

// activeNode returns the active node, or an API error that explains why there is none.
func (o *observer) activeNode(ctx context.Context) (string, error) {
	view, err := o.View(ctx)
	if err != nil {
		return "", apierror.Wrap(err, "find the active node")
	}

	if problem := view.NoMasterProblem(); problem != nil {
		return "", apierror.New(codes.Unavailable, reasons.NobodyServes, problem.Summary, problem.Advice)
	}

	return view.ActiveNode(), nil
}
