package server

import (
	"context"

	antlerv1 "antler/api/antler/v1"
)

type exportService struct {
	antlerv1.UnimplementedExportServiceServer
	server *Server
}

// CreateExport implements antlerv1.ExportServiceServer.
func (e *exportService) CreateExport(ctx context.Context, request *antlerv1.CreateExportRequest) (*antlerv1.CreateExportResponse, error) {
	if e.server.options.Exports == nil {
		return e.UnimplementedExportServiceServer.CreateExport(ctx, request)
	}

	return e.server.operations.CreateExport(ctx, CallerFrom(ctx).Name, request)
}

// ListExports implements antlerv1.ExportServiceServer.
func (e *exportService) ListExports(ctx context.Context, request *antlerv1.ListExportsRequest) (*antlerv1.ListExportsResponse, error) {
	if e.server.options.Exports == nil {
		return e.UnimplementedExportServiceServer.ListExports(ctx, request)
	}

	return e.server.operations.ListExports(ctx)
}

// DeleteExport implements antlerv1.ExportServiceServer.
func (e *exportService) DeleteExport(ctx context.Context, request *antlerv1.DeleteExportRequest) (*antlerv1.DeleteExportResponse, error) {
	if e.server.options.Exports == nil {
		return e.UnimplementedExportServiceServer.DeleteExport(ctx, request)
	}

	return e.server.operations.DeleteExport(ctx, CallerFrom(ctx).Name, request)
}
