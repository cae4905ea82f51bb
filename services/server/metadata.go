package server

import (
	"context"

	antlerv1 "antler/api/antler/v1"
	"antler/services/mfs/files"
	"antler/services/operations"
	"antler/services/operations/apierror"
)

type metadataService struct {
	antlerv1.UnimplementedMetadataServiceServer
	server *Server
}

// ListSources implements antlerv1.MetadataServiceServer.
func (m *metadataService) ListSources(ctx context.Context, request *antlerv1.ListSourcesRequest) (*antlerv1.ListSourcesResponse, error) {
	if m.server.options.Metadata == nil {
		return m.UnimplementedMetadataServiceServer.ListSources(ctx, request)
	}

	return m.server.operations.ListSources(ctx, request)
}

// Restore implements antlerv1.MetadataServiceServer.
func (m *metadataService) Restore(request *antlerv1.RestoreRequest, stream antlerv1.MetadataService_RestoreServer) error {
	if m.server.options.Metadata == nil || m.server.options.Authority == nil {
		return m.UnimplementedMetadataServiceServer.Restore(request, stream)
	}

	ctx := stream.Context()

	return m.server.operations.Restore(ctx, CallerFrom(ctx).Name, request, stream.Send)
}

// Fetch implements antlerv1.MetadataServiceServer. It forwards the call to the node that has the source. The default
// source is a fresh dump of the active master.
func (m *metadataService) Fetch(request *antlerv1.FetchRequest, stream antlerv1.MetadataService_FetchServer) error {
	s, ctx := m.server, stream.Context()
	if s.options.Metadata == nil {
		return m.UnimplementedMetadataServiceServer.Fetch(request, stream)
	}

	source := request.GetSource()
	if source == "" {
		active, err := s.observer.activeNode(ctx)
		if err != nil {
			return err
		}

		source = operations.ReplicaSource(active)
	}

	send := func(file string, chunk []byte) error {
		return stream.Send(&antlerv1.FetchResponse{File: file, Data: chunk})
	}

	if node := files.NodeOf(source); node != s.options.Config.Node.Name {
		if err := s.checkNotForwarded(CallerFrom(ctx)); err != nil {
			return err
		}

		return s.peers.Fetch(ctx, node, request, send)
	}

	if request.GetSource() == "" {
		err := s.options.Metadata.Save(ctx)
		if err != nil {
			return apierror.Wrap(err, "dump the master's metadata")
		}
	}

	return s.operations.FetchLocal(ctx, source, send)
}
