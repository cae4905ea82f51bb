package daemon

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	antlerv1 "antler/api/antler/v1"
	"antler/api/constants"
	"antler/services/containers"
	"antler/services/host/blockdev"
	"antler/services/host/command"
	"antler/services/metadata"
	"antler/services/mfs/files"
	"antler/services/moosefs"
	"antler/services/operations"
	"antler/services/platform/appliance"
	"antler/services/server"
	"antler/services/traffic"
)

func (d *antlerd) newServer() (*server.Server, error) {
	logs := d.platform.containerPaths.LogDir()

	options := server.Options{
		Config: d.config, State: d.state, Events: d.events, Logger: d.logger, Imports: d.imports(),
		Authority: d.authority, Voters: d.authority, Metadata: hostMetadata{d.metadataPaths(), d.engine.saveAside, metadata.HostRebuilder(d.state, d.config, d.timing.LoadDeadline)}, StagePath: metadata.StagePath,
		Volumes: d.volumeStore(), Trash: d.volumeStore(), Snapshots: d.volumeStore(), EndSessions: d.endSessions,
		Disks: blockdev.Disks{
			Class: blockdev.SysClassBlock, System: []string{"/", constants.StateDir}, Runner: command.Exec{},
			Taken: d.platform.taken, Talos: d.platform.talosPartitions,
		},
		Drains: d.drains, Placement: moosefs.NodeQueries{Config: d.config}.Placement,
		Exports: d.clientExports(),
		Logs: func(ctx context.Context, service string, lines int, follow bool, each func(string) error) error {
			return containers.TailLog(ctx, logs, service, lines, follow, each)
		},
		Systems: appliance.System{Upgrader: appliance.NewUpgrader(), Leave: d.authority.BeginShutdown}, Configuration: d.platform.configuration, Kubeconfigs: d.kubeconfigs(),
		Redundancy: operations.MasterRedundancy(d.config.Cluster),
		Interrupt:  func() (int, error) { return traffic.HostSockets{}.AbortInbound(constants.ChunkserverPort) },
		Register: []func(grpc.ServiceRegistrar){func(registrar grpc.ServiceRegistrar) {
			antlerv1.RegisterPeerServiceServer(registrar, d.authority.PeerServer(peerCaller))
		}, d.registerCSI},
		Now: time.Now,
	}

	if d.platform.controlsPower {
		options.Power = appliance.Power{Announce: d.authority.BeginShutdown}
	}

	if d.journal != nil {
		options.Journal = d.journal.Tail
	}

	return server.New(options)
}

// listen opens the API's listeners.
func (d *antlerd) listen(ctx context.Context) ([]net.Listener, error) {
	tcp, err := server.ListenTCP(ctx, constants.APIPort)
	if err != nil {
		return nil, err
	}

	local, err := server.ListenUnix(ctx, constants.APISocket)
	if err != nil {
		return nil, err
	}

	listeners := []net.Listener{tcp, local}

	// Only virtual machines have vsock.
	guest, err := server.ListenVsock(constants.APIPort)
	if err == nil {
		return append(listeners, guest), nil
	}

	if !errors.Is(err, errors.ErrUnsupported) {
		d.logger.Warn("listen on vsock", zap.Error(err))
	}

	return listeners, nil
}

// serveMetrics serves Prometheus metrics on one of the node's addresses. A failure, such as a port in use, is logged
// and does not stop the daemon.
func (d *antlerd) serveMetrics(ctx context.Context, at netip.Addr) error {
	listener, err := server.ListenMetrics(ctx, at)
	if err == nil {
		err = d.server.ServeMetrics(ctx, listener)
	}

	if err != nil {
		d.logger.Warn("serve metrics", zap.Stringer("address", at), zap.Error(err))
	}

	return nil
}

// hostMetadata gives the API access to the metadata files on this node.
type hostMetadata struct {
	files.Paths

	saveAside func(context.Context) (files.Source, error)
	*metadata.Rebuilder
}

// SaveAside implements server.Metadata.
func (m hostMetadata) SaveAside(ctx context.Context) (files.Source, error) {
	return m.saveAside(ctx)
}

// Save implements server.Metadata.
func (hostMetadata) Save(ctx context.Context) error { return metadata.NewLocalMaster().Save(ctx) }
