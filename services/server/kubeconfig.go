package server

import (
	"context"

	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
	"antler/api/events"
)

// Kubeconfigs is what is asked of the node about the files that say where Kubernetes is. Errors say
// what to do next.
type Kubeconfigs interface {
	// Server returns the one that a k3s server on this node has written, as others can use it.
	Server() ([]byte, error)
	// Replace the one with which volumes are made for claims, and return its path. It is kept where a
	// k3s server writes it.
	Replace(raw []byte) (path string, kept bool, err error)
}

// GetKubeconfig implements antlerv1.NodeServiceServer.
func (n *nodeService) GetKubeconfig(ctx context.Context, request *antlerv1.GetKubeconfigRequest) (*antlerv1.GetKubeconfigResponse, error) {
	if n.server.options.Kubeconfigs == nil {
		return n.UnimplementedNodeServiceServer.GetKubeconfig(ctx, request)
	}

	raw, err := n.server.options.Kubeconfigs.Server()
	if err != nil {
		return nil, problem(codes.FailedPrecondition, "NO_KUBECONFIG", err.Error(), "")
	}

	return &antlerv1.GetKubeconfigResponse{Node: n.server.options.Config.Node.Name, Kubeconfig: raw}, nil
}

// SetKubeconfig implements antlerv1.NodeServiceServer.
func (n *nodeService) SetKubeconfig(ctx context.Context, request *antlerv1.SetKubeconfigRequest) (*antlerv1.SetKubeconfigResponse, error) {
	if n.server.options.Kubeconfigs == nil {
		return n.UnimplementedNodeServiceServer.SetKubeconfig(ctx, request)
	}

	path, kept, err := n.server.options.Kubeconfigs.Replace(request.GetKubeconfig())
	if err != nil {
		return nil, problem(codes.InvalidArgument, "KUBECONFIG_REFUSED", err.Error(), "")
	}

	if !kept {
		n.server.options.Events.Emit(events.NodeKubeconfig, 0, CallerFrom(ctx).Name+" gave this node another kubeconfig")
	}

	return &antlerv1.SetKubeconfigResponse{Node: n.server.options.Config.Node.Name, Path: path, Kept: kept}, nil
}
