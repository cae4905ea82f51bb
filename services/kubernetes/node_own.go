package kubernetes

import (
	"context"
	"os"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// openSource opens what binds are made of, checked. That it is this volume is said by
// its mark, which lies above its data: only the node-wide mount shows it, and a master
// must answer there in either mode.
func (n *Node) openSource(ctx context.Context, src mountSource, mode MountMode) (*os.File, error) {
	if src.path != "" {
		data, err := n.Data.OpenDirectory(ctx, src.path)

		return data, toStatus(err)
	}

	h := src.volume

	data, err := n.Data.OpenData(ctx, h.Name, h.ID)
	if err != nil || mode != MountVolume {
		return data, toStatus(err)
	}

	_ = data.Close()

	root, err := n.Own.Open(ctx, h.Name, h.ID)

	return root, toStatus(err)
}

// ensureVolumeMount gives the volume its own mount, where the mode asks for one.
func (n *Node) ensureVolumeMount(ctx context.Context, h Handle, want mountRequest) error {
	if want.mode != MountVolume {
		return nil
	}

	data, err := n.Data.OpenData(ctx, h.Name, h.ID)
	if err != nil {
		return toStatus(err)
	}

	_ = data.Close()

	err = n.Own.Ensure(ctx, h.Name, h.ID, want.options)
	if err != nil {
		return toStatus(err)
	}

	root, err := n.Own.Open(ctx, h.Name, h.ID)
	if err != nil {
		return toStatus(err)
	}

	return root.Close()
}

// removeVolumeMount ends the volume's own mount, if it has one. What is still bound from
// it would lose its file system, so that is an error.
func (n *Node) removeVolumeMount(ctx context.Context, h Handle) error {
	mounts, err := n.Mounter.List()
	if err != nil {
		return status.Errorf(codes.Internal, "look for mounts: %v", err)
	}

	for _, m := range mounts {
		if m.PerVolume && !m.Stale && m.Root == volumeRoot(h.Name) {
			return status.Errorf(codes.FailedPrecondition, "volume %s is still mounted at %s: unpublish it there first", h.Name, m.Path)
		}
	}

	return toStatus(n.Own.Remove(ctx, h.ID))
}

// checkPublishedMode refuses a volume that pods have in the other mode: they would go on with what they have.
func (n *Node) checkPublishedMode(src mountSource, mode MountMode, staging string) error {
	mounts, err := n.Mounter.List()
	if err != nil {
		return status.Errorf(codes.Internal, "look for mounts: %v", err)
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

	return status.Errorf(codes.AlreadyExists, "%s is mounted at %s in the other %s than %s: stop the pods that use it first",
		src, m.Path, paramMountMode, mode)
}
