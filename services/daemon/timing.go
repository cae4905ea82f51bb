package daemon

import (
	"fmt"
	"strconv"

	"github.com/siderolabs/go-procfs/procfs"

	"antler/api/config"
	"antler/services/timing"
)

// patienceParameter is the kernel parameter that sets the timeout multiplier. It must be equal on all nodes.
const patienceParameter = "antler.patience"

// timingFor returns the node's timeouts for the replication engine, scaled by the kernel command line.
func timingFor(cmdline *procfs.Cmdline, engine config.Replication) (timing.Timing, error) {
	times, err := scaledTiming(cmdline)
	if engine == config.ReplicationRaft {
		times = times.ForSharedLog()
	}

	return times, err
}

func scaledTiming(cmdline *procfs.Cmdline) (timing.Timing, error) {
	given := cmdline.Get(patienceParameter).First()
	if given == nil {
		return timing.Default(), nil
	}

	n, err := strconv.Atoi(*given)
	if err != nil {
		return timing.Timing{}, fmt.Errorf("kernel parameter %s=%s: use a number from 1 to %d", patienceParameter, *given, timing.MaxMultiplier)
	}

	times, err := timing.Default().Scaled(n)
	if err != nil {
		return times, fmt.Errorf("kernel parameter %s: %w", patienceParameter, err)
	}

	return times, nil
}
