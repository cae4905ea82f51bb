package csidriver

// paramPath is a volume attribute of a statically provisioned persistent volume. It mounts an existing MooseFS
// directory in place. The driver never creates, modifies or deletes such a directory, and records no attachments for
// it.
const paramPath = "path"

// mountSource is the part of MooseFS that a persistent volume mounts: either a volume, or the directory at a path
// relative to the MooseFS root.
type mountSource struct {
	volume Handle
	path   string
}

// parseMountSource determines the source from a volume ID and the volume attributes.
func parseMountSource(id string, a volumeAttributes) (mountSource, error) {
	h, err := parseHandleField("volume_id", id)
	if a.path == "" {
		return mountSource{volume: h}, err
	}

	if err == nil {
		return mountSource{}, invalid("volume_id: %s is the handle of a volume, but spec.csi.volumeAttributes.%s selects a directory: use a different volumeHandle", id, paramPath)
	}

	return mountSource{path: a.path}, nil
}

// root returns the MooseFS path of the source. /proc/self/mountinfo reports the same path for a bind mount of the
// source, unless the directory is renamed.
func (s mountSource) root() string {
	if s.path != "" {
		return s.path
	}

	return volumeRoot(s.volume.Name)
}

// String describes the source for error messages.
func (s mountSource) String() string {
	if s.path != "" {
		return "directory " + s.path
	}

	return "volume " + s.volume.Name
}
