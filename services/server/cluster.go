package server

import (
	"context"

	antlerv1 "antler/api/antler/v1"
	"antler/services/eventlog"
	"antler/services/operations/apierror"
)

type clusterService struct {
	antlerv1.UnimplementedClusterServiceServer
	server *Server
}

// GetStatus implements antlerv1.ClusterServiceServer.
func (c *clusterService) GetStatus(ctx context.Context, request *antlerv1.GetStatusRequest) (*antlerv1.GetStatusResponse, error) {
	read := c.server.observer.Status
	if request.GetLocal() {
		read = c.server.observer.localStatus
	}

	status, err := read(ctx)
	if err != nil {
		return nil, apierror.Wrap(err, "get status")
	}

	if request.GetRetained() && status.GetSpace() != nil {
		status.Space.Retained = c.server.retained(ctx, status.GetServing().GetNode())
	}

	return &antlerv1.GetStatusResponse{Cluster: status}, nil
}

// WatchEvents implements antlerv1.ClusterServiceServer.
func (c *clusterService) WatchEvents(request *antlerv1.WatchEventsRequest, stream antlerv1.ClusterService_WatchEventsServer) error {
	query := eventlog.Query{Tail: int(request.GetTail()), Follow: request.GetFollow()}

	if request.Since != nil {
		if request.Since.CheckValid() != nil {
			return apierror.BadField("since", "is not a valid time")
		}

		query.Since = request.Since.AsTime()
	}

	watch := c.server.observer.WatchEvents
	if request.GetLocal() {
		watch = c.server.options.Events.Watch
	}

	err := watch(stream.Context(), query, func(event eventlog.Event) error {
		return stream.Send(&antlerv1.WatchEventsResponse{Event: event.Proto()})
	})

	return apierror.Wrap(err, "watch events")
}

// Switchover implements antlerv1.ClusterServiceServer.
func (c *clusterService) Switchover(request *antlerv1.SwitchoverRequest, stream antlerv1.ClusterService_SwitchoverServer) error {
	if c.server.options.Authority == nil {
		return c.UnimplementedClusterServiceServer.Switchover(request, stream)
	}

	return c.server.operations.Switchover(stream.Context(), request, func(progress *antlerv1.Progress) error {
		return stream.Send(&antlerv1.SwitchoverResponse{Progress: progress})
	})
}

// Failover implements antlerv1.ClusterServiceServer.
func (c *clusterService) Failover(request *antlerv1.FailoverRequest, stream antlerv1.ClusterService_FailoverServer) error {
	if c.server.options.Authority == nil {
		return c.UnimplementedClusterServiceServer.Failover(request, stream)
	}

	ctx := stream.Context()

	return c.server.operations.Failover(ctx, CallerFrom(ctx).Name, request, func(progress *antlerv1.Progress) error {
		return stream.Send(&antlerv1.FailoverResponse{Progress: progress})
	})
}

// ResolveSplitBrain implements antlerv1.ClusterServiceServer.
func (c *clusterService) ResolveSplitBrain(ctx context.Context, request *antlerv1.ResolveSplitBrainRequest) (*antlerv1.ResolveSplitBrainResponse, error) {
	if c.server.options.Metadata == nil || c.server.options.Authority == nil {
		return c.UnimplementedClusterServiceServer.ResolveSplitBrain(ctx, request)
	}

	return c.server.operations.ResolveSplitBrain(ctx, CallerFrom(ctx).Name, request)
}

// MoveReplica implements antlerv1.ClusterServiceServer.
func (c *clusterService) MoveReplica(ctx context.Context, request *antlerv1.MoveReplicaRequest) (*antlerv1.MoveReplicaResponse, error) {
	if c.server.options.Authority == nil {
		return c.UnimplementedClusterServiceServer.MoveReplica(ctx, request)
	}

	return c.server.operations.MoveReplica(ctx, CallerFrom(ctx).Name, request)
}

// ReplaceNode implements antlerv1.ClusterServiceServer.
func (c *clusterService) ReplaceNode(ctx context.Context, request *antlerv1.ReplaceNodeRequest) (*antlerv1.ReplaceNodeResponse, error) {
	if c.server.options.Voters == nil {
		return c.UnimplementedClusterServiceServer.ReplaceNode(ctx, request)
	}

	return c.server.operations.ReplaceNode(ctx, CallerFrom(ctx).Name, request)
}

// ChangeVoters implements antlerv1.ClusterServiceServer.
func (c *clusterService) ChangeVoters(ctx context.Context, request *antlerv1.ChangeVotersRequest) (*antlerv1.ChangeVotersResponse, error) {
	if c.server.options.Voters == nil {
		return c.UnimplementedClusterServiceServer.ChangeVoters(ctx, request)
	}

	return c.server.operations.ChangeVoters(ctx, CallerFrom(ctx).Name, request)
}

// SetTiming implements antlerv1.ClusterServiceServer.
func (c *clusterService) SetTiming(ctx context.Context, request *antlerv1.SetTimingRequest) (*antlerv1.SetTimingResponse, error) {
	if c.server.options.Authority == nil {
		return c.UnimplementedClusterServiceServer.SetTiming(ctx, request)
	}

	return c.server.operations.SetTiming(ctx, CallerFrom(ctx).Name, request)
}
