package server

import (
	"context"

	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
	"antler/api/events"
	"antler/api/reasons"
	"antler/services/operations/apierror"
)

// Kubeconfigs manages the node's kubeconfig files. Its errors name the next step.
type Kubeconfigs interface {
	// Server returns the kubeconfig of the local k3s server, in a form that other machines can use.
	Server() ([]byte, error)
	// Replace replaces the provisioner's kubeconfig and returns its path. If a k3s server writes that file, it is left
	// unchanged and kept is true.
	Replace(raw []byte) (path string, kept bool, err error)
}

// GetKubeconfig implements antlerv1.NodeServiceServer.
func (n *nodeService) GetKubeconfig(ctx context.Context, request *antlerv1.GetKubeconfigRequest) (*antlerv1.GetKubeconfigResponse, error) {
	if n.server.options.Kubeconfigs == nil {
		return n.UnimplementedNodeServiceServer.GetKubeconfig(ctx, request)
	}

	raw, err := n.server.options.Kubeconfigs.Server()
	if err != nil {
		return nil, apierror.Precondition(reasons.NoKubeconfig, err.Error(), "")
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
		return nil, apierror.New(codes.InvalidArgument, reasons.KubeconfigRefused, err.Error(), "")
	}

	if !kept {
		n.server.options.Events.Emit(events.NodeKubeconfig, 0, CallerFrom(ctx).Name+" replaced this node's kubeconfig")
	}

	return &antlerv1.SetKubeconfigResponse{Node: n.server.options.Config.Node.Name, Path: path, Kept: kept}, nil
}
