package kubernetes

import (
	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
)

// access is what an access mode means here.
type access struct {
	// exclusive: on one node at a time; single: at one path of it.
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

// mountRequest is what a capability and a volume's context ask for.
type mountRequest struct {
	access

	mode MountMode
	// attributes of the bind that the pod sees, as of mount_setattr(2).
	attributes uint64
	// options of the volume's own mfsmount.
	options []string
}

// checkCapability refuses what can't be had, and returns what it means.
func checkCapability(field string, c *csi.VolumeCapability, mode MountMode) (mountRequest, error) {
	if c == nil {
		return mountRequest{}, invalid("%s: is missing", field)
	}

	if c.GetBlock() != nil || c.GetMount() == nil {
		return mountRequest{}, invalid("%s.access_type: volumes are directories: use volumeMode Filesystem", field)
	}

	access, known := parseAccessMode(c.GetAccessMode().GetMode())
	if !known {
		return mountRequest{}, invalid("%s.access_mode: %s is unknown", field, c.GetAccessMode().GetMode())
	}

	if fs := c.GetMount().GetFsType(); fs != "" && fs != "moosefs" {
		return mountRequest{}, invalid("%s.mount.fs_type: %.50q: leave it out", field, fs)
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

// checkCapabilities checks all of them.
func checkCapabilities(all []*csi.VolumeCapability, mode MountMode) error {
	if len(all) == 0 {
		return invalid("volume_capabilities: are missing")
	}

	for _, c := range all {
		if _, err := checkCapability("volume_capabilities", c, mode); err != nil {
			return err
		}
	}

	return nil
}
