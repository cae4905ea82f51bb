package server

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
)

// peerDisksTimeout is the time that another node has to list its disks.
const peerDisksTimeout = 8 * time.Second

type diskService struct {
	antlerv1.UnimplementedDiskServiceServer
	server *Server
}

// ListDisks implements antlerv1.DiskServiceServer.
func (d *diskService) ListDisks(ctx context.Context, request *antlerv1.ListDisksRequest) (*antlerv1.ListDisksResponse, error) {
	if d.server.options.Disks == nil {
		return d.UnimplementedDiskServiceServer.ListDisks(ctx, request)
	}

	if !request.GetAllNodes() {
		return d.server.operations.ListDisks(ctx)
	}

	cfg := d.server.options.Config
	reply := &antlerv1.ListDisksResponse{Node: cfg.Node.Name, Nodes: make([]*antlerv1.ListDisksResponse, len(cfg.Cluster.Nodes))}

	var group sync.WaitGroup

	for i, member := range cfg.Cluster.Nodes {
		group.Go(func() {
			listed, err := d.disksOf(ctx, member.Name)
			if err != nil {
				listed = &antlerv1.ListDisksResponse{Node: member.Name, Error: status.Convert(err).Message()}
			}

			if reply.Nodes[i] = listed; member.Name == cfg.Node.Name {
				reply.Disks, reply.Stores = listed.GetDisks(), listed.GetStores()
			}
		})
	}

	group.Wait()

	return reply, nil
}

func (d *diskService) disksOf(ctx context.Context, node string) (*antlerv1.ListDisksResponse, error) {
	if node == d.server.options.Config.Node.Name {
		return d.server.operations.ListDisks(ctx)
	}

	conn, err := d.server.peers.conn(node)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(onBehalfOfCaller(ctx), peerDisksTimeout)
	defer cancel()

	return antlerv1.NewDiskServiceClient(conn).ListDisks(ctx, &antlerv1.ListDisksRequest{})
}

// ListChunkStores implements antlerv1.DiskServiceServer.
func (d *diskService) ListChunkStores(ctx context.Context, _ *antlerv1.ListChunkStoresRequest) (*antlerv1.ListChunkStoresResponse, error) {
	stores, err := d.server.operations.ListChunkStores(ctx)

	return &antlerv1.ListChunkStoresResponse{Node: d.server.options.Config.Node.Name, Stores: stores}, err
}

// DrainDisk implements antlerv1.DiskServiceServer.
func (d *diskService) DrainDisk(ctx context.Context, request *antlerv1.DrainDiskRequest) (*antlerv1.DrainDiskResponse, error) {
	if d.server.options.Drains == nil {
		return d.UnimplementedDiskServiceServer.DrainDisk(ctx, request)
	}

	return d.server.operations.DrainDisk(ctx, CallerFrom(ctx).Name, request)
}

// WipeDisk implements antlerv1.DiskServiceServer.
func (d *diskService) WipeDisk(ctx context.Context, request *antlerv1.WipeDiskRequest) (*antlerv1.WipeDiskResponse, error) {
	if d.server.options.Disks == nil {
		return d.UnimplementedDiskServiceServer.WipeDisk(ctx, request)
	}

	return d.server.operations.WipeDisk(ctx, CallerFrom(ctx).Name, request)
}
