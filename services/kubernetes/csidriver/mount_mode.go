package csidriver

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// MountMode selects the MooseFS mount from which a node publishes a volume. It is a StorageClass parameter that the
// driver copies to the volume context, and so to the persistent volume's volumeAttributes.
type MountMode string

const (
	// MountShared bind-mounts the volume's directory from the node-wide mount.
	MountShared MountMode = "shared"
	// MountVolume runs a dedicated mfsmount for the volume. It takes its own options, and df shows the volume's quota.
	MountVolume MountMode = "volume"
)

// parseMountMode parses the value of the mountMode parameter.
func parseMountMode(value string) (MountMode, error) {
	switch mode := MountMode(value); mode {
	case MountShared, MountVolume:
		return mode, nil
	default:
		return "", fmt.Errorf("%.50q is neither %q nor %q", value, MountShared, MountVolume)
	}
}

// volumeContext returns the parameters that are stored in the persistent volume.
func (p Parameters) volumeContext() map[string]string {
	if p.MountMode == "" {
		return nil
	}

	return map[string]string{paramMountMode: string(p.MountMode)}
}

// volumeAttributes are the mount settings in a persistent volume's spec.csi.volumeAttributes.
type volumeAttributes struct {
	mode MountMode
	// path is the directory to mount. See paramPath.
	path string
}

// parseVolumeAttributes parses a volume context. The mode defaults to MountShared. Unknown keys are rejected, except
// those that Kubernetes adds, which contain a "/".
func parseVolumeAttributes(context map[string]string) (volumeAttributes, error) {
	out := volumeAttributes{mode: MountShared}

	for _, key := range slices.Sorted(maps.Keys(context)) {
		var err error

		switch {
		case strings.Contains(key, "/"):
		case key == paramPath && context[key] != "":
			out.path = context[key]
		case key == paramMountMode:
			out.mode, err = parseMountMode(context[key])
		default:
			err = fmt.Errorf("unknown or empty attribute: spec.csi.volumeAttributes accepts %s and %s", paramMountMode, paramPath)
		}

		if err != nil {
			return volumeAttributes{}, invalid("volume_context.%.50s: %v", key, err)
		}
	}

	if out.path != "" && out.mode == MountVolume {
		return volumeAttributes{}, invalid("volume_context.%s: a directory cannot have a per-volume mount: remove %s", paramPath, paramMountMode)
	}

	return out, nil
}
