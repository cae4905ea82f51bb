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

// untilSpare returns the time until the spare must be created or checked, or the previous container deleted. It returns
// 0 if none of that is pending.
func (sv *supervisor) untilSpare(want *resources.ContainerSpecSpec) time.Duration {
	due := want != nil && want.Spare && sv.spare != Digest(*want) && (sv.task != nil || want.Stopped)

	switch {
	case due || sv.leftover:
		return max(spareDelay-time.Since(sv.since), time.Millisecond)
	// Unlike a waiting shell, a program can crash.
	case want != nil && sv.spare != "" && len(want.SpareEnv) > 0:
		return spareDelay
	}

	return 0
}

// prepare deletes the remains of the previous container and creates the spare if the spec asks for one. It does
// nothing until spareDelay has elapsed.
func (sv *supervisor) prepare(ctx context.Context, want resources.ContainerSpecSpec) error {
	if time.Since(sv.since) < spareDelay {
		return nil
	}

	if sv.leftover {
		err := sv.delete(ctx)
		if err != nil {
			return err
		}
	}

	if !want.Spare {
		return nil
	}

	if sv.spare != "" && sv.runtime.SpareExited(sv.name) {
		sv.logger.Warn("the spare has exited, and is being replaced")

		err := sv.removeSpare(ctx)
		if err != nil {
			return err
		}
	}

	digest := Digest(want)
	if sv.spare == digest {
		return nil
	}

	ctx, cancel := sv.callContext(ctx)
	defer cancel()

	err := sv.runtime.Prepare(ctx, sv.name, want)
	if err != nil {
		return fmt.Errorf("prepare container %q: %w", sv.name, err)
	}

	sv.spare = digest

	return nil
}

func (sv *supervisor) removeSpare(ctx context.Context) error {
	ctx, cancel := sv.callContext(ctx)
	defer cancel()

	sv.spare = ""

	err := sv.runtime.RemoveSpare(ctx, sv.name)
	if err != nil {
		return fmt.Errorf("remove the spare of container %q: %w", sv.name, err)
	}

	return nil
}

// delete deletes the remains of the stopped container.
func (sv *supervisor) delete(ctx context.Context) error {
	ctx, cancel := sv.callContext(ctx)
	defer cancel()

	err := sv.runtime.Delete(ctx, sv.name)
	if err != nil {
		return fmt.Errorf("delete container %q: %w", sv.name, err)
	}

	sv.leftover = false

	return nil
}
