package moosefs

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"golang.org/x/sys/unix"

	"antler/api/resources"
	"antler/services/mfs/protocol"
	"antler/services/volume"
)

// VolumeMounts manages the per-volume mounts on this node. Each requested mount has a VolumeMountSpec and a record in
// a volatile directory. A restarted antlerd adopts the recorded mounts. After a reboot there are none until kubelet
// stages the volumes again.
type VolumeMounts struct {
	State state.State
	// Dir holds the mount points and Records the record files, each named after the volume ID. They are
	// constants.VolumeMountDir and constants.VolumeMountRecords.
	Dir, Records string
	// Logs holds the container logs. /run is in memory, so a mount's log is removed with the mount.
	Logs string
	// Self is the source address of this node's sessions.
	Self netip.Addr
	// Sessions queries the master for its sessions and their root directories.
	Sessions func(ctx context.Context) ([]protocol.SessionRoot, error)
	// Verify is volume.VerifyMooseFS.
	Verify func(root *os.File) error
	// Release unmounts and removes a mount point whose container is gone. It is containers.UnshareMountpoint.
	Release func(path string) error

	calls *volume.Calls
}

// Creating a container takes seconds, and up to a minute on a busy CPU. kubelet allows a call two minutes, and then
// retries.
const (
	volumeMountTimeout  = time.Minute
	maxStuckVolumeCalls = 16
	volumeCallTimeout   = 10 * time.Second
	sessionsCallTimeout = 5 * time.Second
)

// NewVolumeMounts returns an initialized copy of m.
func NewVolumeMounts(m VolumeMounts) *VolumeMounts {
	m.calls = volume.NewCalls(maxStuckVolumeCalls, volumeCallTimeout)

	return &m
}

// checkNames rejects a name or ID that is unsafe in a path or in mfsmount's options.
func checkNames(name, id string) error {
	return errors.Join(volume.CheckName(name), volume.CheckName(id))
}

// Ensure requests a mount of the volume's data, and waits until it is mounted and the master answers through it.
func (m *VolumeMounts) Ensure(ctx context.Context, name, id string, options []string) error {
	if err := checkNames(name, id); err != nil {
		return err
	}

	want := resources.VolumeMountSpecSpec{Volume: name, Options: options}

	have, err := safe.StateGetByID[*resources.VolumeMountSpec](ctx, m.State, id)

	switch {
	case state.IsNotFoundError(err):
		err = m.add(ctx, id, want)
	case err == nil && (have.TypedSpec().Volume != name || !slices.Equal(have.TypedSpec().Options, options)):
		return fmt.Errorf("volume %s is mounted on this node with options %q, not %q: stop the pods that use it first: %w",
			have.TypedSpec().Volume, have.TypedSpec().Options, options, volume.ErrPrecondition)
	}

	if err != nil {
		return fmt.Errorf("request a mount of volume %s: %w", name, err)
	}

	return m.await(ctx, name, id)
}

// add writes the record before it creates the spec. A mount without a record would be stopped under its pod when
// antlerd restarts.
func (m *VolumeMounts) add(ctx context.Context, id string, want resources.VolumeMountSpecSpec) error {
	err := m.writeRecord(id, want)
	if err != nil {
		return err
	}

	res := resources.NewVolumeMountSpec(id)
	*res.TypedSpec() = want

	return m.State.Create(ctx, res)
}

// await waits until the mount is alive.
func (m *VolumeMounts) await(ctx context.Context, name, id string) error {
	ctx, cancel := context.WithTimeout(ctx, volumeMountTimeout)
	defer cancel()

	last := resources.MountStatusSpec{Path: volumeMountPath(m.Dir, id), Error: "its container is being created"}

	_, err := m.State.WatchFor(ctx, resources.NewMountStatus(VolumeMountContainer(id)).Metadata(),
		state.WithEventTypes(state.Created, state.Updated),
		state.WithCondition(func(r resource.Resource) (bool, error) {
			if status, ok := r.(*resources.MountStatus); ok {
				last = *status.TypedSpec()
			}

			return last.Alive, nil
		}))
	if err != nil {
		return fmt.Errorf("wait for the mount of volume %s at %s: not responding yet (%s); retry later: %w: %w",
			name, last.Path, last.Error, volume.ErrUnavailable, err)
	}

	return nil
}

// Open opens the root of the volume's mount. It checks that the mount is a live MooseFS mount, and that the master has
// its session rooted at the volume's data directory. The marker that ties this directory to the volume is outside the
// mount; the caller has checked it through the node-wide mount.
//
// The root's inode number cannot serve as a check, because mfsmount reports 1 for the root of every mount.
func (m *VolumeMounts) Open(ctx context.Context, name, id string) (*os.File, error) {
	if err := checkNames(name, id); err != nil {
		return nil, err
	}

	if _, err := safe.StateGetByID[*resources.VolumeMountSpec](ctx, m.State, id); err != nil {
		if state.IsNotFoundError(err) {
			return nil, fmt.Errorf("volume %s has no dedicated mount on this node: stage it first: %w", name, volume.ErrUnavailable)
		}

		return nil, fmt.Errorf("look up the mount of volume %s: %w", name, err)
	}

	path := volumeMountPath(m.Dir, id)

	root, err := volume.Run(ctx, m.calls, "open the mount of volume "+name, func(ctx context.Context) (*os.File, error) {
		return m.open(ctx, path)
	})
	if err != nil {
		return nil, err
	}

	err = m.checkSessionRoot(ctx, path, volume.PathOf(name))
	if err != nil {
		return nil, errors.Join(err, root.Close())
	}

	return root, nil
}

func (m *VolumeMounts) open(ctx context.Context, path string) (*os.File, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.ENOENT) {
		return nil, fmt.Errorf("nothing is mounted at %s: %w", path, volume.ErrUnavailable)
	}

	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}

	root := os.NewFile(uintptr(fd), path)

	// After a timeout the caller no longer takes the file, so close it here.
	if err := errors.Join(m.Verify(root), ctx.Err()); err != nil {
		return nil, errors.Join(err, root.Close())
	}

	return root, nil
}

// checkSessionRoot asks the master whether the mount at path is rooted at the directory root.
func (m *VolumeMounts) checkSessionRoot(ctx context.Context, path, root string) error {
	ctx, cancel := context.WithTimeout(ctx, sessionsCallTimeout)
	defer cancel()

	sessions, err := m.Sessions(ctx)
	if err != nil {
		return fmt.Errorf("query the master for the session of the mount at %s: %w: %w", path, volume.ErrUnavailable, err)
	}

	found := false

	for _, s := range sessions {
		if !s.Connected || s.Address != m.Self || s.Path != path {
			continue
		}

		if s.Root != root {
			return fmt.Errorf("the mount at %s is rooted at %s, not %s: stop the pods that use it: %w", path, s.Root, root, volume.ErrPrecondition)
		}

		found = true
	}

	if !found {
		return fmt.Errorf("the master has no session for the mount at %s: retry later: %w", path, volume.ErrUnavailable)
	}

	return nil
}

// Remove removes a volume's mount, if there is one. It returns once the container, the mount and the mount point are
// gone. The mount must not be in use.
func (m *VolumeMounts) Remove(ctx context.Context, id string) error {
	if err := volume.CheckName(id); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, volumeMountTimeout)
	defer cancel()

	err := m.State.Destroy(ctx, resources.NewVolumeMountSpec(id).Metadata())
	if err != nil && !state.IsNotFoundError(err) {
		return fmt.Errorf("remove the mount of volume %s: %w", id, err)
	}

	container := VolumeMountContainer(id)

	for _, left := range []resource.Pointer{
		resources.NewContainerSpec(container).Metadata(), resources.NewContainerStatus(container).Metadata(),
		resources.NewMountStatus(container).Metadata(),
	} {
		_, err = m.State.WatchFor(ctx, left, state.WithEventTypes(state.Destroyed))
		if err != nil {
			return fmt.Errorf("wait for %s to stop: retry later: %w: %w", container, volume.ErrUnavailable, err)
		}
	}

	path := volumeMountPath(m.Dir, id)

	_, err = volume.Run(ctx, m.calls, "unmount "+path, func(context.Context) (struct{}, error) {
		return struct{}{}, m.Release(path)
	})
	if err != nil {
		return err
	}

	for _, log := range []string{container + ".log", container + ".log.1"} {
		err = os.Remove(filepath.Join(m.Logs, log))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("remove the log of %s: %w", container, err)
		}
	}

	// Remove the record last: up to this point, a restarted antlerd must know about the mount.
	return m.removeRecord(id)
}
