package server

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/cosi-project/runtime/pkg/state"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/services/eventlog"
	"antler/services/operations"
)

// Logs calls each with the last lines of a service's log (0 means all). If follow is set, it continues with new lines
// until ctx is done.
type Logs func(ctx context.Context, service string, lines int, follow bool, each func(line string) error) error

// Journal is like Logs, for the system journal.
type Journal func(ctx context.Context, lines int, follow bool, each func(line string) error) error

// Options are the dependencies of a Server.
type Options struct {
	Config *config.Config
	State  state.State
	Events *eventlog.Log
	Logger *zap.Logger
	// Now is the wall clock.
	Now func() time.Time

	// The services below are optional. A call that needs one that is nil returns UNIMPLEMENTED.

	Authority operations.Authority
	Voters    operations.Voters
	Metadata  operations.Metadata
	// StagePath is the directory to which a restore copies its source. It is required with Metadata.
	StagePath string
	// Imports requires Authority and Metadata.
	Imports   *operations.Imports
	Volumes   Volumes
	Trash     Trash
	Snapshots Snapshots
	// EndSessions is required with Volumes.
	EndSessions operations.EndSessions
	Exports     operations.Exports
	Logs        Logs
	Journal     Journal
	Systems     Systems
	// Power is nil if only the host system can stop the machine.
	Power      Power
	Redundancy operations.Redundancy
	// Configuration is nil if the host system manages the configuration.
	Configuration Configuration
	Kubeconfigs   Kubeconfigs
	Disks         operations.Disks
	Drains        operations.Drains
	// Placement is required with Drains.
	Placement operations.Placement
	// Interrupt resets all connections to the local chunkserver and returns their number.
	Interrupt func() (int, error)

	// Register adds further gRPC services.
	Register []func(grpc.ServiceRegistrar)
	// RootUID is the user who is an administrator on the unix socket. Only tests set it.
	RootUID uint32
	// DialOptions apply to connections to other nodes. Only tests set them.
	DialOptions []grpc.DialOption
	// RetryInterval is the pause between attempts to follow another node's events. The default is 1 s.
	RetryInterval time.Duration
	// PeerStatusTimeout is the time that another node has to return its status. 0 selects the default.
	PeerStatusTimeout time.Duration
}

// windowSize is the HTTP/2 flow-control window in bytes. Files are streamed in chunks of 256 KiB.
const windowSize = 1 << 20

// maxMessageSize limits the memory, in bytes, that one received message can take.
const maxMessageSize = 4 << 20

// Server is the API of one node.
type Server struct {
	options    Options
	peers      *peers
	grpc       *grpc.Server
	health     *health.Server
	observer   *observer
	operations *operations.Runner
	// configuring serializes concurrent writes of the configuration.
	configuring sync.Mutex
	stopping    stopping
}

// New returns a server. It accepts no connections until Run is called.
func New(options Options) (*Server, error) {
	creds, err := newTransport(options.Config.PKI)
	if err != nil {
		return nil, err
	}

	pair, _, err := options.Config.PKI.TLSCertificate()
	if err != nil {
		return nil, err
	}

	peers, err := newPeers(options.Config, options.DialOptions)
	if err != nil {
		return nil, err
	}

	if options.RetryInterval == 0 {
		options.RetryInterval = time.Second
	}

	s := &Server{options: options, peers: peers, health: health.NewServer()}
	s.observer = &observer{options: options, peers: peers, certificateExpiry: pair.Leaf.NotAfter}
	s.operations = operations.New(operations.Options{
		Config: options.Config, State: options.State, Events: options.Events, Now: options.Now, Cluster: s.observer, Peers: peers,
		Drains: options.Drains, Placement: options.Placement, Imports: options.Imports,
		Exports:   options.Exports,
		Authority: options.Authority, Voters: options.Voters, Metadata: options.Metadata, StagePath: options.StagePath,
		Redundancy: options.Redundancy,
		Volumes:    options.Volumes, EndSessions: options.EndSessions, Disks: options.Disks,
	})

	s.grpc = grpc.NewServer(
		grpc.Creds(creds),
		grpc.UnaryInterceptor(s.interceptUnary),
		grpc.StreamInterceptor(s.interceptStream),
		grpc.MaxRecvMsgSize(maxMessageSize),
		grpc.StaticStreamWindowSize(windowSize),
		grpc.StaticConnWindowSize(windowSize),
		grpc.MaxConcurrentStreams(256),
		grpc.ConnectionTimeout(10*time.Second),
		// Close the streams of a client that has lost power.
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 30 * time.Second, Timeout: 10 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
	)

	antlerv1.RegisterClusterServiceServer(s.grpc, &clusterService{server: s})
	antlerv1.RegisterVolumeServiceServer(s.grpc, &volumeService{server: s})
	antlerv1.RegisterMetadataServiceServer(s.grpc, &metadataService{server: s})
	antlerv1.RegisterImportServiceServer(s.grpc, &importService{server: s})
	antlerv1.RegisterExportServiceServer(s.grpc, &exportService{server: s})
	antlerv1.RegisterNodeServiceServer(s.grpc, &nodeService{server: s})
	antlerv1.RegisterDiskServiceServer(s.grpc, &diskService{server: s})
	healthv1.RegisterHealthServer(s.grpc, s.health)
	reflection.Register(s.grpc)

	if options.Trash != nil {
		antlerv1.RegisterTrashServiceServer(s.grpc, &trashService{store: options.Trash})
	}

	if options.Snapshots != nil {
		antlerv1.RegisterSnapshotServiceServer(s.grpc, &snapshotService{store: options.Snapshots})
	}

	for _, register := range options.Register {
		register(s.grpc)
	}

	return s, nil
}

// Serve accepts connections on an additional listener while Run is running. It returns when the listener is closed or
// Run returns.
func (s *Server) Serve(listener net.Listener) error { return s.grpc.Serve(listener) }

// Run accepts connections on the listeners until ctx is done, and then closes them. Calls in progress get a short
// grace period.
func (s *Server) Run(ctx context.Context, listeners ...net.Listener) error {
	group, ctx := errgroup.WithContext(ctx)

	for _, listener := range listeners {
		group.Go(func() error {
			err := s.grpc.Serve(listener)
			if errors.Is(err, grpc.ErrServerStopped) {
				return nil
			}

			return err
		})
	}

	group.Go(func() error {
		<-ctx.Done()
		s.health.Shutdown()
		s.stop()
		s.peers.close()

		return nil
	})

	return group.Wait()
}

// stopGracePeriod is the time that calls in progress have to finish. It is short because streams that follow logs or
// events never finish by themselves.
const stopGracePeriod = 500 * time.Millisecond

func (s *Server) stop() {
	forced := time.AfterFunc(stopGracePeriod, s.grpc.Stop)
	defer forced.Stop()

	s.grpc.GracefulStop()
}
