package raftengine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"golang.org/x/sys/unix"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
)

// ErrNoDisk means that the disk of the replica's directory is not available.
var ErrNoDisk = errors.New("the disk of the metadata replica is not available")

// Location makes the configured directory of the replica available at constants.MetadataPath, where mfsmaster's
// container expects it.
type Location struct {
	Config *config.Config
	// State has the ChunkStoreStatuses.
	State state.State
}

// Mount is Engine.Mount.
func (l Location) Mount(ctx context.Context) error {
	dir, err := l.directory(ctx)
	if errors.Is(err, ErrNoDisk) {
		// A failed disk cannot be checked and mounted again while this mount holds it.
		_ = unix.Unmount(constants.MetadataPath, unix.MNT_DETACH) // fails if nothing is mounted
	}

	if err != nil {
		return err
	}

	if err := bind(dir, constants.MetadataPath); err != nil {
		return fmt.Errorf("mount the metadata replica %s at %s: %w", dir, constants.MetadataPath, err)
	}

	return nil
}

// directory returns the directory. If that is on a chunk device, it waits for the first attempt to mount the device.
func (l Location) directory(ctx context.Context) (string, error) {
	where := l.Config.ReplicaLocation()
	if where.Device == "" {
		return where.Path, nil
	}

	index := slices.IndexFunc(l.Config.Node.Chunks, func(c config.ChunkStore) bool { return c.Device == where.Device })

	var store resources.ChunkStoreStatusSpec

	_, err := l.State.WatchFor(ctx, resources.NewChunkStoreStatus(strconv.Itoa(index)).Metadata(),
		state.WithEventTypes(state.Created, state.Updated),
		state.WithCondition(func(res resource.Resource) (bool, error) {
			if status, ok := res.(*resources.ChunkStoreStatus); ok {
				store = *status.TypedSpec()
			}

			return store.Ready || store.Error != "", nil
		}))

	switch {
	case err != nil:
		return "", fmt.Errorf("wait for chunk store %s: %w", where.Device, err)
	case store.Path == "":
		return "", fmt.Errorf("%w: %s", ErrNoDisk, store.Error)
	}

	return filepath.Join(filepath.Dir(store.Path), constants.ReplicaSubdir), nil
}

// bind mounts dir at target, in place of any other directory there.
func bind(dir, target string) error {
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.MkdirAll(target, 0o755)); err != nil {
		return err
	}

	source, err := os.Stat(dir)
	if err != nil {
		return err
	}

	if present, err := os.Stat(target); err == nil && os.SameFile(source, present) {
		return nil
	}

	_ = unix.Unmount(target, unix.MNT_DETACH) // fails unless another directory is mounted

	return unix.Mount(dir, target, "", unix.MS_BIND, "")
}
