package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	antlerv1 "antler/api/antler/v1"
	"antler/services/eventlog"
	"antler/services/host/wait"
	"antler/services/operations/apierror"
)

// sourcesRetryInterval is the pause before an unreachable node is asked for its sources again.
const sourcesRetryInterval = 200 * time.Millisecond

// status returns the node's local status.
func (p *peers) status(ctx context.Context, node string) (*antlerv1.ClusterStatus, error) {
	conn, err := p.conn(node)
	if err != nil {
		return nil, err
	}

	reply, err := antlerv1.NewClusterServiceClient(conn).GetStatus(onBehalfOfCaller(ctx), &antlerv1.GetStatusRequest{Local: true})

	return reply.GetCluster(), err
}

// events returns the node's event log as a source.
func (p *peers) events(node string) eventlog.Source {
	return func(ctx context.Context, query eventlog.Query, each func(eventlog.Event) error) error {
		conn, err := p.conn(node)
		if err != nil {
			return err
		}

		ctx, cancel := context.WithCancel(onBehalfOfCaller(ctx))
		defer cancel()

		request := &antlerv1.WatchEventsRequest{Local: true, Tail: uint32(query.Tail), Follow: query.Follow}
		if !query.Since.IsZero() {
			request.Since = timestamppb.New(query.Since)
		}

		stream, err := antlerv1.NewClusterServiceClient(conn).WatchEvents(ctx, request)
		if err != nil {
			return peerError(node, err)
		}

		return receiveAll(node, stream, func(reply *antlerv1.WatchEventsResponse) error { return each(eventlog.FromProto(reply.GetEvent())) })
	}
}

// Sources implements operations.Peers. It retries so that a node that has just returned is not taken for unreachable:
// its connection may be in backoff, or may date from before a power cut and fail on first use.
func (p *peers) Sources(ctx context.Context, node string) ([]*antlerv1.MetadataSource, error) {
	conn, err := p.conn(node)
	if err != nil {
		return nil, err
	}

	client := antlerv1.NewMetadataServiceClient(conn)

	for {
		reply, err := client.ListSources(onBehalfOfCaller(ctx), &antlerv1.ListSourcesRequest{Local: true}, grpc.WaitForReady(true))
		if status.Code(err) != codes.Unavailable {
			return reply.GetSources(), err
		}

		err = wait.Sleep(ctx, sourcesRetryInterval)
		if err != nil {
			return nil, err
		}
	}
}

// Fetch implements operations.Peers.
func (p *peers) Fetch(ctx context.Context, node string, request *antlerv1.FetchRequest, each func(file string, chunk []byte) error) error {
	if _, found := p.cluster.Member(node); !found {
		return apierror.BadField("source", fmt.Sprintf("unknown node %q: `antlerctl metadata sources` lists the sources", node))
	}

	conn, err := p.conn(node)
	if err != nil {
		return apierror.Wrap(err, "fetch metadata")
	}

	ctx, cancel := context.WithCancel(onBehalfOfCaller(ctx))
	defer cancel()

	stream, err := antlerv1.NewMetadataServiceClient(conn).Fetch(ctx, request)
	if err != nil {
		return peerError(node, err)
	}

	return receiveAll(node, stream, func(reply *antlerv1.FetchResponse) error { return each(reply.GetFile(), reply.GetData()) })
}

// Restore implements operations.Peers.
func (p *peers) Restore(ctx context.Context, node string, request *antlerv1.RestoreRequest, send func(*antlerv1.RestoreResponse) error) error {
	conn, err := p.conn(node)
	if err != nil {
		return apierror.Wrap(err, "restore metadata")
	}

	ctx, cancel := context.WithCancel(onBehalfOfCaller(ctx))
	defer cancel()

	stream, err := antlerv1.NewMetadataServiceClient(conn).Restore(ctx, request)
	if err != nil {
		return peerError(node, err)
	}

	return receiveAll(node, stream, send)
}

// ResolveSplitBrain implements operations.Peers.
func (p *peers) ResolveSplitBrain(ctx context.Context, node string, request *antlerv1.ResolveSplitBrainRequest) (*antlerv1.ResolveSplitBrainResponse, error) {
	conn, err := p.conn(node)
	if err != nil {
		return nil, apierror.Wrap(err, "resolve split brain")
	}

	reply, err := antlerv1.NewClusterServiceClient(conn).ResolveSplitBrain(onBehalfOfCaller(ctx), request)
	if err != nil {
		return nil, peerError(node, err)
	}

	return reply, nil
}

// receiveAll calls each with every message that the node streams, until the stream ends or each fails.
func receiveAll[T any](node string, stream grpc.ServerStreamingClient[T], each func(*T) error) error {
	for {
		reply, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}

		if err != nil {
			return peerError(node, err)
		}

		err = each(reply)
		if err != nil {
			return err
		}
	}
}
