package daemon

import (
	"context"
	"fmt"
	"io"
	"time"

	"antler/api/config"
	"antler/api/constants"
	"antler/services/host/wait"
	"antler/services/moosefs"
)

const (
	// awaitInterval is the time between probes of the mount, and awaitTimeout bounds each probe.
	awaitInterval = time.Second
	awaitTimeout  = 2 * time.Second
)

// awaitMount polls the mount until it responds. It logs the reason for waiting whenever that changes.
func awaitMount(ctx context.Context, mounts moosefs.MountProber, log io.Writer, sleep func(context.Context, time.Duration) error) error {
	lastLogged := ""

	for {
		missing := mountProblem(ctx, mounts)
		if missing == "" {
			return nil
		}

		if missing != lastLogged {
			fmt.Fprintf(log, "antlerd: waiting: %s\n", missing)
			lastLogged = missing
		}

		err := sleep(ctx, awaitInterval)
		if err != nil {
			return fmt.Errorf("%s: %w", missing, err)
		}
	}
}

func mountProblem(ctx context.Context, mounts moosefs.MountProber) string {
	ctx, cancel := context.WithTimeout(ctx, awaitTimeout)
	defer cancel()

	mounted, err := mounts.Probe(ctx, constants.MountPath)

	switch {
	case err != nil:
		return err.Error()
	case !mounted:
		return "MooseFS is not mounted at " + constants.MountPath + " yet"
	}

	return ""
}

// AwaitMount blocks until the node's MooseFS client mount responds. It returns at once on a node without the client
// role.
func AwaitMount(ctx context.Context, cfg *config.Config, log io.Writer) error {
	if !cfg.Self().Has(config.RoleClient) {
		return nil
	}

	return awaitMount(ctx, &moosefs.HostMounts{}, log, wait.Sleep)
}
