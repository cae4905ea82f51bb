package appliance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/constants"
	"antler/image/slots"
	"antler/services/host/wait"
	"antler/services/platform/appliance/upgrade"
)

// NewUpgrader returns the upgrader for this node's boot device.
func NewUpgrader() *upgrade.Upgrader {
	return &upgrade.Upgrader{Device: upgrade.NewHostBootDevice(constants.RunDir), Paths: upgrade.HostPaths(constants.RunDir, constants.StateDir)}
}

// System is an upgrader that announces a reboot to the quorum as soon as the reboot is certain. antlerd stops only
// after k3s, and in the meantime another node that is being upgraded must not reboot too.
type System struct {
	*upgrade.Upgrader

	Leave func()
}

// Restart implements server.Systems.
func (s System) Restart() error {
	err := s.Upgrader.Restart()
	if err == nil {
		s.Leave()
	}

	return err
}

func trialResultText(trialErr error) string {
	if trialErr == nil {
		return "healthy, committing"
	}

	return trialErr.Error()
}

func evaluateTrial(ctx context.Context, paths upgrade.Paths, timeout time.Duration, load func() (*config.Config, error)) error {
	cfg, err := load()
	if err != nil {
		return fmt.Errorf("the new image rejects this node's configuration: %w", err)
	}

	conn, err := grpc.NewClient("unix://"+constants.APISocket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()

	trial := upgrade.Trial{
		Node: cfg.Node.Name, Timeout: timeout,
		Status: func(ctx context.Context) (*antlerv1.ClusterStatus, error) {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()

			reply, err := antlerv1.NewClusterServiceClient(conn).GetStatus(ctx, &antlerv1.GetStatusRequest{})

			return reply.GetCluster(), err
		},
		Report: func(unmet string) { _ = os.WriteFile(paths.Unmet, []byte(unmet), 0o644) },
		Now:    time.Now,
		Sleep:  wait.Sleep,
	}

	return trial.Run(ctx)
}

// stopTrialGuard kills the guard process of image/init, which would otherwise reset the machine.
func stopTrialGuard() error {
	text, err := os.ReadFile(slots.GuardFile)
	if err != nil {
		return fmt.Errorf("stop the trial boot guard: %w", err)
	}

	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return fmt.Errorf("stop the trial boot guard: %w", err)
	}

	return errors.Join(syscall.Kill(pid, syscall.SIGKILL), os.Remove(slots.GuardFile))
}

// RunTrial evaluates a trial boot. It commits the running slot once the node is healthy, and reboots into the
// previous slot if the trial times out.
func RunTrial(ctx context.Context, console io.Writer, load func() (*config.Config, error)) error {
	upgrader := NewUpgrader()

	boot, err := upgrader.Paths.BootInfo()
	if err != nil {
		return err
	}

	if !boot.Trial {
		return errors.New("this is not a trial boot")
	}

	trialErr := evaluateTrial(ctx, upgrader.Paths, boot.TrialTime, load)

	if stopped := ctx.Err(); stopped != nil {
		return fmt.Errorf("the trial boot of slot %s was interrupted, so the node will roll back: %w", boot.Slot, stopped)
	}

	fmt.Fprintf(console, "antlerd: trial boot of slot %s: %s\n", boot.Slot, trialResultText(trialErr))

	return upgrader.FinishTrial(trialErr, stopTrialGuard)
}
