package talos

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/constants"
	"antler/services/host/shutdown"
)

// newPreflight returns the preflight check. The service runs it because machined does not answer antlerd.
func newPreflight(logger *zap.Logger) Preflight {
	return Preflight{
		Machine: Machine{Socket: MachineSocket}, Path: ReservedDevicesPath, Logger: logger,
		Timeout: PreflightTimeout, Interval: QueryInterval, QueryTimeout: QueryTimeout,
	}
}

func newService(load func() (*config.Config, error), stage *StageWatcher, logger *zap.Logger) *Service {
	node := &Containerd{
		Socket: constants.ContainerdSocket, Config: config.DefaultPath, Out: os.Stdout,
		Args: []string{"/usr/bin/antlerd", "run", "--config", config.DefaultPath, "--platform", Name},
	}

	validate := func(ctx context.Context) error {
		cfg, err := load()
		// If the previous run of the service had a configuration document, an empty file remains.
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, config.ErrEmpty) {
			return ErrUnconfigured
		}

		if err != nil {
			return err
		}

		if cfg.Cluster.Kubernetes.Enabled {
			node.Kubelet = cfg.Cluster.Kubernetes.KubeletRoot()
		}

		return newPreflight(logger).Run(ctx, cfg)
	}

	return &Service{
		Launcher: node, Validate: validate, Logger: logger,
		HostShuttingDown: func(ctx context.Context) bool { return announceShutdown(ctx, stage, logger) },
		StageTimeout:     StageTimeout, StopTimeout: StopTimeout, RemoveTimeout: RemoveTimeout, RetryInterval: RetryInterval,
		ValidateInterval: ValidateInterval, ConfigErrorExitDelay: config.ErrorExitDelay,
	}
}

// runningConfig returns the configuration with which the running antlerd was started. The service's own configuration
// may have been rejected.
func runningConfig() (*config.Config, error) {
	raw, err := os.ReadFile(ConfigPath)
	if err != nil {
		return nil, err
	}

	return config.Load(raw)
}

// switchoverOnDrain moves the master off this node when Talos starts to shut down, while pods may still be using their
// volumes. Talos's 10 s stop timeout is then needed only for exiting. This is an ordinary switchover, so a node that
// is drained but stays up can become active again. When the service is stopped, antlerd hands over in any case.
func switchoverOnDrain(ctx context.Context, shutdownStarted <-chan struct{}, running func() (*config.Config, error), switchover func(ctx context.Context, from string) error) error {
	select {
	case <-ctx.Done():
		return nil
	case <-shutdownStarted:
	}

	cfg, err := running()
	if errors.Is(err, fs.ErrNotExist) {
		return nil // antlerd has not been started on this node
	}

	if err != nil {
		return err
	}

	if _, hasPeer := cfg.Peer(); !hasPeer || !cfg.Self().Has(config.RoleMetadata) {
		return nil // no peer to switch over to
	}

	return switchover(ctx, cfg.Node.Name)
}

// switchover requests a switchover from antlerd. It is a no-op if another node than from is active.
func switchover(ctx context.Context, from string) error {
	conn, err := grpc.NewClient("unix://"+constants.APISocket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()

	progress, err := antlerv1.NewClusterServiceClient(conn).Switchover(ctx, &antlerv1.SwitchoverRequest{From: from})
	for err == nil {
		_, err = progress.Recv()
	}

	if errors.Is(err, io.EOF) {
		return nil
	}

	return err
}

// announceShutdown notifies antlerd if the host is shutting down, so that antlerd hands over the active role. It
// reports whether it did so. If the stage is unknown, the node keeps serving.
func announceShutdown(ctx context.Context, stage *StageWatcher, logger *zap.Logger) bool {
	shuttingDown, err := stage.HostShuttingDown(ctx)
	if err == nil && shuttingDown {
		err = shutdown.Announce(constants.RunDir)
	}

	if err != nil {
		logger.Warn("cannot determine whether the host is shutting down, or cannot notify antlerd", zap.Error(err))
	}

	return err == nil && shuttingDown
}

// Name is the value of antlerd's --platform flag on Talos.
const Name = "talos"

// RunService runs the extension service until ctx is done. It starts antlerd in its own container and follows it.
func RunService(ctx context.Context, load func() (*config.Config, error), logger *zap.Logger) error {
	stage := NewStageWatcher(Machine{Socket: MachineSocket})
	// The stage is needed after ctx is done, to distinguish a host shutdown from a service restart.
	go stage.Run(context.WithoutCancel(ctx), logger)

	go func() {
		err := switchoverOnDrain(ctx, stage.ShutdownStarted(), runningConfig, switchover)
		if err != nil && ctx.Err() == nil {
			logger.Info("switchover before shutdown failed", zap.Error(err))
		}
	}()

	return newService(load, stage, logger).Run(ctx)
}
