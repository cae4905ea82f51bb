package server

import (
	"context"

	antlerv1 "antler/api/antler/v1"
)

type diskService struct {
	antlerv1.UnimplementedDiskServiceServer
	server *Server
}

// ListDisks implements antlerv1.DiskServiceServer.
func (d *diskService) ListDisks(ctx context.Context, request *antlerv1.ListDisksRequest) (*antlerv1.ListDisksResponse, error) {
	if d.server.options.Disks == nil {
		return d.UnimplementedDiskServiceServer.ListDisks(ctx, request)
	}

	return d.server.operations.ListDisks(ctx)
}

// WipeDisk implements antlerv1.DiskServiceServer.
func (d *diskService) WipeDisk(ctx context.Context, request *antlerv1.WipeDiskRequest) (*antlerv1.WipeDiskResponse, error) {
	if d.server.options.Disks == nil {
		return d.UnimplementedDiskServiceServer.WipeDisk(ctx, request)
	}

	return d.server.operations.WipeDisk(ctx, CallerFrom(ctx).Name, request)
}
