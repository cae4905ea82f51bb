package kubernetes

// paramPath is an attribute of a persistent volume that somebody has made by hand: it
// shows a directory of MooseFS where that is. The driver makes, changes and deletes no such
// directory, and nobody keeps a record of which nodes use it.
const paramPath = "path"

// mountSource is what a persistent volume shows of MooseFS: a volume, or the directory at a path
// below MooseFS's own root.
type mountSource struct {
	volume Handle
	path   string
}

// parseMountSource reads what a volume's handle and its attributes say.
func parseMountSource(id string, a attributes) (mountSource, error) {
	h, err := parseHandleField("volume_id", id)
	if a.path == "" {
		return mountSource{volume: h}, err
	}

	if err == nil {
		return mountSource{}, invalid("volume_id: %s is a volume's, and spec.csi.volumeAttributes.%s says to show a directory: give it another volumeHandle", id, paramPath)
	}

	return mountSource{path: a.path}, nil
}

// root is what a bind shows of MooseFS. It is also what /proc/self/mountinfo says of the
// bind, as long as nobody renames that.
func (s mountSource) root() string {
	if s.path != "" {
		return s.path
	}

	return volumeRoot(s.volume.Name)
}

// String names it in messages.
func (s mountSource) String() string {
	if s.path != "" {
		return "directory " + s.path
	}

	return "volume " + s.volume.Name
}
