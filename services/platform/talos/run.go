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

// talosCheck is done here, since machined answers this process and not antlerd's.
func talosCheck(logger *zap.Logger) Check {
	return Check{
		Machine: Machine{Socket: MachineSocket}, Path: TakenPath, Logger: logger,
		Patience: Patience, Interval: LookInterval, LookTime: LookTime,
	}
}

func talosService(load func() (*config.Config, error), stage *Stage, logger *zap.Logger) *Service {
	node := &Containerd{
		Socket: constants.ContainerdSocket, Config: config.DefaultPath, Out: os.Stdout,
		Args: []string{"/usr/bin/antlerd", "run", "--config", config.DefaultPath, "--platform", Name},
	}

	judge := func(ctx context.Context) error {
		cfg, err := load()
		// Where the last run of the service had a document, the place for it is still there.
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, config.ErrEmpty) {
			return ErrUnconfigured
		}

		if err != nil {
			return err
		}

		if cfg.Cluster.Kubernetes.Enabled {
			node.Kubelet = cfg.Cluster.Kubernetes.Kubelet()
		}

		return talosCheck(logger).Run(ctx, cfg)
	}

	return &Service{
		Node: node, Judge: judge, Logger: logger,
		GoesDown: func(ctx context.Context) bool { return tellOfTheEnd(ctx, stage, logger) },
		AskTime:  AskTime, StopTime: StopTime, RemoveTime: RemoveTime, RetryInterval: RetryInterval,
		JudgeInterval: JudgeInterval, SecondThoughts: config.ErrorExitDelay,
	}
}

// runningConfig is what the antlerd on this node was started with: what the service is given
// may have been refused.
func runningConfig() (*config.Config, error) {
	raw, err := os.ReadFile(ConfigPath)
	if err != nil {
		return nil, err
	}

	return config.Load(raw)
}

// yieldEarly has the peer serve when Talos begins to drain the node, while pods still use
// their volumes: what is left for the 10 s that Talos gives is to end. It is a switchover like
// any other, so a node that is drained and then stays can serve again. Once the service is told
// to stop, antlerd hands over in any case.
func yieldEarly(ctx context.Context, leaving <-chan struct{}, running func() (*config.Config, error), switchover func(ctx context.Context, target string) error) error {
	select {
	case <-ctx.Done():
		return nil
	case <-leaving:
	}

	cfg, err := running()
	if errors.Is(err, fs.ErrNotExist) {
		return nil // no antlerd was started here
	}

	if err != nil {
		return err
	}

	peer, there := cfg.Peer()
	if !there || !cfg.Self().Has(config.RoleMetadata) {
		return nil // it never serves
	}

	return switchover(ctx, peer.Name)
}

// switchover asks antlerd for it. Where the target serves already nothing happens.
func switchover(ctx context.Context, target string) error {
	conn, err := grpc.NewClient("unix://"+constants.APISocket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()

	progress, err := antlerv1.NewClusterServiceClient(conn).Switchover(ctx, &antlerv1.SwitchoverRequest{Target: target})
	for err == nil {
		_, err = progress.Recv()
	}

	if errors.Is(err, io.EOF) {
		return nil
	}

	return err
}

// tellOfTheEnd tells antlerd if the whole machine goes down, so that it hands over
// what it serves, and reports whether it did. Where that isn't known what serves goes
// on.
func tellOfTheEnd(ctx context.Context, stage *Stage, logger *zap.Logger) bool {
	goesDown, err := stage.GoesDown(ctx)
	if err == nil && goesDown {
		err = shutdown.Announce(constants.RunDir)
	}

	if err != nil {
		logger.Warn("whether the node goes down is not known, or antlerd can't be told", zap.Error(err))
	}

	return err == nil && goesDown
}

// Name is the value of antlerd's --platform flag on Talos.
const Name = "talos"

// RunService runs the extension service until ctx is done. It starts antlerd in its own container and follows it.
func RunService(ctx context.Context, load func() (*config.Config, error), logger *zap.Logger) error {
	stage := NewStage(Machine{Socket: MachineSocket})
	// The stage is needed after ctx is done, to distinguish a host shutdown from a service restart.
	go stage.Follow(context.WithoutCancel(ctx), logger)

	go func() {
		err := yieldEarly(ctx, stage.Leaving(), runningConfig, switchover)
		if err != nil && ctx.Err() == nil {
			logger.Info("switchover before shutdown failed", zap.Error(err))
		}
	}()

	return talosService(load, stage, logger).Run(ctx)
}
