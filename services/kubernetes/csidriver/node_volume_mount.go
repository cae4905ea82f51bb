package csidriver

import (
	"context"
	"os"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// openSource verifies and opens the source directory of a bind mount. A volume's identity is in its marker, which is
// stored above the data directory and is visible only through the node-wide mount. mfsmaster must therefore respond on
// that mount in both modes.
func (n *NodeServer) openSource(ctx context.Context, src mountSource, mode MountMode) (*os.File, error) {
	if src.path != "" {
		data, err := n.Reader.OpenDirectory(ctx, src.path)

		return data, toStatus(err)
	}

	h := src.volume

	data, err := n.Reader.OpenData(ctx, h.Name, h.ID)
	if err != nil || mode != MountVolume {
		return data, toStatus(err)
	}

	_ = data.Close()

	root, err := n.VolumeMounts.Open(ctx, h.Name, h.ID)

	return root, toStatus(err)
}

// ensureVolumeMount creates the per-volume mount if the mount mode requires one.
func (n *NodeServer) ensureVolumeMount(ctx context.Context, h Handle, want mountRequest) error {
	if want.mode != MountVolume {
		return nil
	}

	data, err := n.Reader.OpenData(ctx, h.Name, h.ID)
	if err != nil {
		return toStatus(err)
	}

	_ = data.Close()

	err = n.VolumeMounts.Ensure(ctx, h.Name, h.ID, want.options)
	if err != nil {
		return toStatus(err)
	}

	root, err := n.VolumeMounts.Open(ctx, h.Name, h.ID)
	if err != nil {
		return toStatus(err)
	}

	return root.Close()
}

// removeVolumeMount removes the per-volume mount, if there is one. It fails while bind mounts from it exist, because
// they would lose their file system.
func (n *NodeServer) removeVolumeMount(ctx context.Context, h Handle) error {
	mounts, err := n.Mounter.List()
	if err != nil {
		return status.Errorf(codes.Internal, "list mounts: %v", err)
	}

	for _, m := range mounts {
		if m.PerVolume && !m.Stale && m.Root == volumeRoot(h.Name) {
			return status.Errorf(codes.FailedPrecondition, "volume %s is still mounted at %s: unpublish it there first", h.Name, m.Path)
		}
	}

	return toStatus(n.VolumeMounts.Remove(ctx, h.ID))
}

// checkPublishedMode rejects a volume that is already published in the other mount mode, because those pods would keep
// their existing mounts.
func (n *NodeServer) checkPublishedMode(src mountSource, mode MountMode, staging string) error {
	mounts, err := n.Mounter.List()
	if err != nil {
		return status.Errorf(codes.Internal, "list mounts: %v", err)
	}

	for _, m := range mounts {
		if m.Root != src.root() || m.Path == staging || m.Stale {
			continue
		}

		if err := checkMountMode(m, src, mode); err != nil {
			return err
		}
	}

	return nil
}

func checkMountMode(m Mount, src mountSource, mode MountMode) error {
	if m.PerVolume == (mode == MountVolume) {
		return nil
	}

	return status.Errorf(codes.AlreadyExists, "%s is already mounted at %s with a %s other than %s: stop the pods that use it first",
		src, m.Path, paramMountMode, mode)
}
