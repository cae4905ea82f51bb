package server

import (
	"context"
	"errors"
	"io"

	antlerv1 "antler/api/antler/v1"
	"antler/services/operations/apierror"
)

type importService struct {
	antlerv1.UnimplementedImportServiceServer
	server *Server
}

// Upload implements antlerv1.ImportServiceServer.
func (i *importService) Upload(stream antlerv1.ImportService_UploadServer) error {
	if i.server.options.Imports == nil {
		return i.UnimplementedImportServiceServer.Upload(stream)
	}

	source, err := i.server.operations.Upload(stream.Context(), func(add func(string, []byte) error) error {
		for {
			piece, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				return nil
			}

			if err == nil {
				err = add(piece.GetFile(), piece.GetData())
			}

			if err != nil {
				return err
			}
		}
	})
	if err != nil {
		return err
	}

	return stream.SendAndClose(&antlerv1.UploadResponse{Source: source})
}

// ListChunks implements antlerv1.ImportServiceServer.
func (i *importService) ListChunks(request *antlerv1.ListChunksRequest, stream antlerv1.ImportService_ListChunksServer) error {
	if i.server.options.Imports == nil {
		return i.UnimplementedImportServiceServer.ListChunks(request, stream)
	}

	return i.server.operations.ListChunks(stream.Context(), stream.Send)
}

// Import implements antlerv1.ImportServiceServer.
func (i *importService) Import(request *antlerv1.ImportRequest, stream antlerv1.ImportService_ImportServer) error {
	if i.server.options.Imports == nil {
		return i.UnimplementedImportServiceServer.Import(request, stream)
	}

	return i.server.operations.Import(stream.Context(), CallerFrom(stream.Context()).Name, request, stream.Send)
}

// ListChunks implements operations.Peers.
func (p *peers) ListChunks(ctx context.Context, node string, each func(*antlerv1.ListChunksResponse) error) error {
	conn, err := p.conn(node)
	if err != nil {
		return apierror.Wrap(err, "list chunks")
	}

	ctx, cancel := context.WithCancel(onBehalfOfCaller(ctx))
	defer cancel()

	stream, err := antlerv1.NewImportServiceClient(conn).ListChunks(ctx, &antlerv1.ListChunksRequest{})
	if err != nil {
		return peerError(node, err)
	}

	return receiveAll(node, stream, each)
}

// Import implements operations.Peers.
func (p *peers) Import(ctx context.Context, node string, request *antlerv1.ImportRequest, send func(*antlerv1.ImportResponse) error) error {
	conn, err := p.conn(node)
	if err != nil {
		return apierror.Wrap(err, "import metadata")
	}

	ctx, cancel := context.WithCancel(onBehalfOfCaller(ctx))
	defer cancel()

	stream, err := antlerv1.NewImportServiceClient(conn).Import(ctx, request)
	if err != nil {
		return peerError(node, err)
	}

	return receiveAll(node, stream, send)
}
