package server

import (
	"context"
	"fmt"
	"runtime/debug"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"antler/api/config"
	"antler/api/reasons"
	"antler/services/operations/apierror"
)

// Every call passes through one of these two interceptors, which authenticate, authorize and route it. A panic fails
// only that call.

func (s *Server) interceptUnary(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (reply any, err error) {
	defer s.recoverPanic(info.FullMethod, &err)

	ctx, to, err := s.admit(ctx, info.FullMethod)
	if err != nil {
		return nil, err
	}

	if to != "" {
		return s.forwardUnary(ctx, to, info.FullMethod, request)
	}

	return handler(ctx, request)
}

func (s *Server) interceptStream(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) (err error) {
	defer s.recoverPanic(info.FullMethod, &err)

	ctx, to, err := s.admit(stream.Context(), info.FullMethod)
	if err != nil {
		return err
	}

	if to != "" {
		return s.forwardStream(ctx, to, info.FullMethod, stream)
	}

	return handler(server, &streamWithContext{ServerStream: stream, ctx: ctx})
}

type streamWithContext struct {
	grpc.ServerStream
	ctx context.Context
}

// Context implements grpc.ServerStream.
func (s *streamWithContext) Context() context.Context { return s.ctx }

// admit authenticates and authorizes a call. It returns a context that carries the caller, and the node to forward the
// call to, or "" to handle it locally.
func (s *Server) admit(ctx context.Context, fullMethod string) (context.Context, string, error) {
	caller, err := authenticate(ctx, s.options.RootUID)
	if err != nil {
		return ctx, "", err
	}

	where, err := authorize(caller, fullMethod)
	if err != nil {
		s.options.Logger.Warn("call denied", zap.String("method", fullMethod), zap.String("caller", caller.Name), zap.Error(err))

		return ctx, "", err
	}

	ctx = withCaller(ctx, caller)

	to, err := s.destination(ctx, caller, where)

	return ctx, to, err
}

// destination returns the node that must handle the call, or "" for this node.
func (s *Server) destination(ctx context.Context, caller Caller, where route) (string, error) {
	self := s.options.Config.Node.Name

	to := incomingMetadata(ctx, config.NodeMetadataKey)
	if where == activeNode {
		active, err := s.observer.activeNode(ctx)
		if err != nil {
			return "", err
		}

		to = active
	}

	if to == "" || to == self {
		return "", nil
	}

	if err := s.checkNotForwarded(caller); err != nil {
		return "", err
	}

	if _, known := s.options.Config.Cluster.Member(to); !known {
		return "", apierror.BadField(config.NodeMetadataKey, fmt.Sprintf("unknown node %q", to))
	}

	return to, nil
}

// checkNotForwarded rejects a call that would be forwarded a second time. Two nodes that disagree about the active node
// would otherwise forward it in a loop.
func (s *Server) checkNotForwarded(caller Caller) error {
	if caller.Via == "" {
		return nil
	}

	return apierror.New(codes.Unavailable, reasons.Moved, s.options.Config.Node.Name+" is no longer the active node", "retry")
}

func (s *Server) recoverPanic(fullMethod string, err *error) {
	if cause := recover(); cause != nil {
		s.options.Logger.Error("call panicked", zap.String("method", fullMethod), zap.Any("cause", cause), zap.ByteString("stack", debug.Stack()))

		*err = apierror.New(codes.Internal, reasons.Bug, fullMethod+" failed because of a bug in antlerd",
			"report it with the node's journal: journalctl -u antlerd")
	}
}
