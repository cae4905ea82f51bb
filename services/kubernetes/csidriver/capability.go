package csidriver

import (
	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
)

// access holds the restrictions of a CSI access mode.
type access struct {
	// exclusive limits the volume to one node at a time, and singlePath to one target path on that node.
	exclusive, singlePath, readOnly bool
}

func parseAccessMode(mode csi.VolumeCapability_AccessMode_Mode) (access, bool) {
	switch mode {
	case csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER, csi.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER:
		return access{exclusive: true}, true
	case csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER:
		return access{exclusive: true, singlePath: true}, true
	case csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY:
		return access{exclusive: true, readOnly: true}, true
	case csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY:
		return access{readOnly: true}, true
	case csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER:
		return access{}, true
	default:
		return access{}, false
	}
}

// mountRequest is the mount that a volume capability and a volume context request.
type mountRequest struct {
	access

	mode MountMode
	// attributes are the mount_setattr(2) attributes of the pod's bind mount.
	attributes uint64
	// options are the mfsmount options of the per-volume mount.
	options []string
}

// checkCapability parses a volume capability. It returns InvalidArgument if the driver does not support it.
func checkCapability(field string, c *csi.VolumeCapability, mode MountMode) (mountRequest, error) {
	if c == nil {
		return mountRequest{}, invalid("%s is required", field)
	}

	if c.GetBlock() != nil || c.GetMount() == nil {
		return mountRequest{}, invalid("%s.access_type: volumes are directories: use volumeMode Filesystem", field)
	}

	access, known := parseAccessMode(c.GetAccessMode().GetMode())
	if !known {
		return mountRequest{}, invalid("%s.access_mode: %s is not supported", field, c.GetAccessMode().GetMode())
	}

	if fs := c.GetMount().GetFsType(); fs != "" && fs != "moosefs" {
		return mountRequest{}, invalid("%s.mount.fs_type: %.50q is not supported: leave it unset", field, fs)
	}

	attributes, options, err := parseOptions(field+".mount.mount_flags", c.GetMount().GetMountFlags(), mode)
	if err != nil {
		return mountRequest{}, err
	}

	if access.readOnly {
		attributes |= unix.MOUNT_ATTR_RDONLY
	}

	return mountRequest{access: access, mode: mode, attributes: attributes, options: options}, nil
}

// checkCapabilities requires at least one capability and validates each.
func checkCapabilities(all []*csi.VolumeCapability, mode MountMode) error {
	if len(all) == 0 {
		return invalid("volume_capabilities is required")
	}

	for _, c := range all {
		if _, err := checkCapability("volume_capabilities", c, mode); err != nil {
			return err
		}
	}

	return nil
}
