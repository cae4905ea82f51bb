package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"antler/api/reasons"
	"antler/services/operations/apierror"
)

// forwardUnary forwards a unary call to another node.
func (s *Server) forwardUnary(ctx context.Context, to, fullMethod string, request any) (any, error) {
	types, err := lookupMessageTypes(fullMethod)
	if err != nil {
		return nil, err
	}

	conn, err := s.peers.conn(to)
	if err != nil {
		return nil, err
	}

	reply := types.output.New().Interface()

	err = conn.Invoke(onBehalfOfCaller(ctx), fullMethod, request, reply)
	if err != nil {
		return nil, peerError(to, err)
	}

	return reply, nil
}

// forwardStream forwards a streaming call to another node, and relays the messages in both directions.
func (s *Server) forwardStream(ctx context.Context, to, fullMethod string, stream grpc.ServerStream) error {
	types, err := lookupMessageTypes(fullMethod)
	if err != nil {
		return err
	}

	conn, err := s.peers.conn(to)
	if err != nil {
		return err
	}

	// Returning from the handler cancels the call on the other node.
	ctx, cancel := context.WithCancel(onBehalfOfCaller(ctx))
	defer cancel()

	upstream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, fullMethod)
	if err != nil {
		return peerError(to, err)
	}

	// The goroutine exits when the stream closes, which happens when this function returns.
	go relayRequests(stream, upstream, types.input, cancel)

	for {
		reply := types.output.New().Interface()

		err = upstream.RecvMsg(reply)
		if errors.Is(err, io.EOF) {
			return nil
		}

		if err != nil {
			return peerError(to, err)
		}

		err = stream.SendMsg(reply)
		if err != nil {
			return err
		}
	}
}

// relayRequests relays the caller's messages until its stream ends. Upstream errors are left to the goroutine that
// receives the replies.
func relayRequests(from grpc.ServerStream, to grpc.ClientStream, kind protoreflect.MessageType, cancel func()) {
	for {
		request := kind.New().Interface()

		err := from.RecvMsg(request)
		if errors.Is(err, io.EOF) {
			_ = to.CloseSend()

			return
		}

		if err != nil {
			cancel()

			return
		}

		err = to.SendMsg(request)
		if err != nil {
			return
		}
	}
}

// onBehalfOfCaller returns the context for a call to another node with the identity of the caller in ctx.
func onBehalfOfCaller(ctx context.Context) context.Context {
	caller := CallerFrom(ctx)

	return metadata.NewOutgoingContext(ctx, metadata.Pairs(metadataCaller, caller.Name, metadataRole, string(caller.Role)))
}

// peerError converts a transport error to an API error that names the node. An error that the node itself returned is
// passed through.
func peerError(node string, err error) error {
	answer, _ := status.FromError(err)
	if answer.Code() != codes.Unavailable || len(answer.Details()) > 0 {
		return err
	}

	return apierror.New(codes.Unavailable, reasons.NodeUnreachable, fmt.Sprintf("%s must handle this call but is unreachable: %s", node, answer.Message()),
		"retry in a few seconds; `antlerctl status` shows which nodes are reachable")
}

type messageTypes struct{ input, output protoreflect.MessageType }

// lookupMessageTypes finds a method's message types in the protobuf registry.
func lookupMessageTypes(fullMethod string) (messageTypes, error) {
	name := strings.ReplaceAll(strings.TrimPrefix(fullMethod, "/"), "/", ".")

	found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))
	if err != nil {
		return messageTypes{}, fmt.Errorf("forward %s: %w", fullMethod, err)
	}

	descriptor, ok := found.(protoreflect.MethodDescriptor)
	if !ok {
		return messageTypes{}, fmt.Errorf("forward %s: not a method", fullMethod)
	}

	input, err := protoregistry.GlobalTypes.FindMessageByName(descriptor.Input().FullName())
	if err != nil {
		return messageTypes{}, fmt.Errorf("forward %s: %w", fullMethod, err)
	}

	output, err := protoregistry.GlobalTypes.FindMessageByName(descriptor.Output().FullName())
	if err != nil {
		return messageTypes{}, fmt.Errorf("forward %s: %w", fullMethod, err)
	}

	return messageTypes{input, output}, nil
}
