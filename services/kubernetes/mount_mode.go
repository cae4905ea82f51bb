package kubernetes

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// MountMode says through which mount of MooseFS a node shows a volume. It is a
// parameter of a StorageClass, from where it gets into the volume's context, and
// so into the volumeAttributes of its persistent volume.
type MountMode string

const (
	// MountShared is a bind of the volume's directory from the node-wide mount.
	MountShared MountMode = "shared"
	// MountVolume is an mfsmount for this volume alone, with options of its own,
	// in which df shows the volume's quota.
	MountVolume MountMode = "volume"
)

// parseMountMode reads a mode.
func parseMountMode(value string) (MountMode, error) {
	switch mode := MountMode(value); mode {
	case MountShared, MountVolume:
		return mode, nil
	default:
		return "", fmt.Errorf("%.50q is neither %q nor %q", value, MountShared, MountVolume)
	}
}

// volumeContext is what a volume's persistent volume keeps of the parameters.
func (p Parameters) volumeContext() map[string]string {
	if p.MountMode == "" {
		return nil
	}

	return map[string]string{paramMountMode: string(p.MountMode)}
}

// volumeAttributes are what a persistent volume says of how it is mounted, in
// spec.csi.volumeAttributes.
type attributes struct {
	mode MountMode
	// path of a directory: see paramPath.
	path string
}

// parseVolumeAttributes reads a volume's context, which is MountShared where it says nothing. What
// is unknown is refused, unless Kubernetes put it there: its names have a "/".
func attributesOf(context map[string]string) (attributes, error) {
	out := attributes{mode: MountShared}

	for _, key := range slices.Sorted(maps.Keys(context)) {
		var err error

		switch {
		case strings.Contains(key, "/"):
		case key == paramPath && context[key] != "":
			out.path = context[key]
		case key == paramMountMode:
			out.mode, err = parseMountMode(context[key])
		default:
			err = fmt.Errorf("is unknown or empty: a volume's attributes (spec.csi.volumeAttributes) are: %s and %s", paramMountMode, paramPath)
		}

		if err != nil {
			return attributes{}, invalid("volume_context.%.50s: %v", key, err)
		}
	}

	if out.path != "" && out.mode == MountVolume {
		return attributes{}, invalid("volume_context.%s: a directory has no mount of its own: leave out %s", paramPath, paramMountMode)
	}

	return out, nil
}
