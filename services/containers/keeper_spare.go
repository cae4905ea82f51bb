package containers

import (
	"context"
	"fmt"
	"time"

	"antler/api/resources"
)

// spareDelay is the time between a start or stop and the creation of the next spare. It leaves the CPU to the process
// that has just started, on this node or another. After mfsmaster that is the chunkserver, which serves no client
// until it has listed its chunks: concurrently with a container's creation, that took 8 s under emulation.
const spareDelay = 15 * time.Second

// untilSpare returns the time until the spare must be created or the previous container deleted, or 0 if neither is
// pending.
func (k *keeper) untilSpare(want *resources.ContainerSpecSpec) time.Duration {
	due := want != nil && want.Spare && k.spare != Digest(*want) && (k.task != nil || want.Stopped)
	if !due && !k.leftover {
		return 0
	}

	return max(spareDelay-time.Since(k.since), time.Millisecond)
}

// prepare deletes the remains of the previous container and creates the spare if the spec asks for one. It does
// nothing until spareDelay has elapsed.
func (k *keeper) prepare(ctx context.Context, want resources.ContainerSpecSpec) error {
	if time.Since(k.since) < spareDelay {
		return nil
	}

	if k.leftover {
		err := k.delete(ctx)
		if err != nil {
			return err
		}
	}

	if !want.Spare {
		return nil
	}

	digest := Digest(want)
	if k.spare == digest {
		return nil
	}

	ctx, cancel := k.call(ctx)
	defer cancel()

	err := k.runtime.Prepare(ctx, k.name, want)
	if err != nil {
		return fmt.Errorf("prepare container %q: %w", k.name, err)
	}

	k.spare = digest

	return nil
}

func (k *keeper) removeSpare(ctx context.Context) error {
	ctx, cancel := k.call(ctx)
	defer cancel()

	k.spare = ""

	err := k.runtime.RemoveSpare(ctx, k.name)
	if err != nil {
		return fmt.Errorf("remove the spare of container %q: %w", k.name, err)
	}

	return nil
}

// delete deletes the remains of the stopped container.
func (k *keeper) delete(ctx context.Context) error {
	ctx, cancel := k.call(ctx)
	defer cancel()

	err := k.runtime.Delete(ctx, k.name)
	if err != nil {
		return fmt.Errorf("delete container %q: %w", k.name, err)
	}

	k.leftover = false

	return nil
}
