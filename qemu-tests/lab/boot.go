package lab

import (
	"context"
	"fmt"
	"time"
)

// Booted is a serving cluster with a volume for workloads.
type Booted struct {
	*Cluster

	// Volume is the path of the volume's data on the machines.
	Volume string
	// ToServing is the time from the creation of the cluster to a serving master.
	ToServing time.Duration
}

// volumeSize is the quota of the workloads' volume.
const volumeSize = 2 << 30

// Boot creates a cluster on blank disks and waits until it is healthy. If the boot fails, Boot returns the cluster as
// well as the error, so that the caller can print its consoles. The caller closes it.
func Boot(ctx context.Context, options Options) (*Booted, error) {
	c, err := New(ctx, options)
	if err != nil {
		return nil, err
	}

	return c.Boot(ctx)
}

// Boot powers on a cluster from New, whose disks may have been changed since, and waits until it is healthy.
func (c *Cluster) Boot(ctx context.Context) (*Booted, error) {
	begin, booted := c.start, &Booted{Cluster: c}

	err := c.PowerOn(ctx, c.Machines...)
	if err != nil {
		return booted, err
	}

	serving, err := c.AwaitServing(ctx, "")
	if err != nil {
		return booted, err
	}

	booted.ToServing = time.Since(begin)
	c.Logf("%s is active", serving.Name)

	if err = c.AwaitHealthy(ctx); err != nil {
		return booted, err
	}

	booted.Volume, err = c.CreateVolume(ctx, serving, "lab", volumeSize)
	if err != nil {
		return booted, fmt.Errorf("prepare the workloads' volume: %w", err)
	}

	return booted, nil
}
