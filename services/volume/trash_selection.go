package volume

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
)

// TrashSelection selects the files in the trash that meet all of its conditions. MooseFS has one trash and records
// only a file's path, so a file belongs to the name of its volume, not to the ID.
type TrashSelection struct {
	// Exactly one of Volume and All is set. All includes files that were in no volume.
	Volume string
	All    bool
	// Paths are files or directories, relative to the volume or, with All, to the MooseFS root.
	Paths  []string
	Inodes []uint32
	// Since and Until are inclusive bounds of the deletion time. The zero value is no bound.
	Since, Until time.Time
}

// String names the selection in messages.
func (t TrashSelection) String() string {
	if t.Volume == "" {
		return "the trash"
	}

	return fmt.Sprintf("the trash of volume %.*s", MaxName, t.Volume)
}

// normalize validates the selection and cleans its paths.
func (t TrashSelection) normalize() (TrashSelection, error) {
	if t.All == (t.Volume != "") {
		return t, failf(ErrInvalid, "specify either a volume or the whole trash")
	}

	t.Paths = slices.Clone(t.Paths)

	for i, given := range t.Paths {
		var err error

		if t.Paths[i], err = cleanRelative(given); err != nil {
			return t, err
		}
	}

	if t.All {
		return t, nil
	}

	return t, CheckName(t.Volume)
}

// cleanRelative returns a path within a volume in canonical form. The volume's top directory is "".
func cleanRelative(given string) (string, error) {
	if given == "" || strings.Contains(given, "\x00") || slices.Contains(strings.Split(given, "/"), "..") {
		return "", failf(ErrInvalid, "invalid path %.200q: use a path within the volume, without \"..\", or / for all of it", given)
	}

	return path.Clean("/" + given)[1:], nil
}

// match reports whether f is selected, and returns it with its path relative to the selected volume.
func (t TrashSelection) match(f TrashFile) (TrashFile, bool) {
	if !t.All {
		var name string

		if name, f.Path = splitTrashPath(f.Path); name != t.Volume {
			return f, false
		}
	}

	contains := func(dir string) bool { return dir == "" || strings.HasPrefix(f.Path+"/", dir+"/") }

	return f, (len(t.Paths) == 0 || slices.ContainsFunc(t.Paths, contains)) &&
		(len(t.Inodes) == 0 || slices.Contains(t.Inodes, f.Inode)) &&
		!f.Deleted.Before(t.Since) && (t.Until.IsZero() || !f.Deleted.After(t.Until))
}

// maxTrashPath is the length to which MooseFS cuts a path in the trash, by dropping its start (MFS_PATH_MAX). What
// remains could imitate a path in another volume.
const maxTrashPath = 1024

// splitTrashPath returns the volume that a file was deleted from and its path there, or "" and the whole path.
func splitTrashPath(full string) (name, rest string) {
	parts := strings.SplitN(full, "/", 4)
	if len(full) >= maxTrashPath || len(parts) < 4 || parts[0] != volumesDir || parts[2] != dataDir {
		return "", full
	}

	return parts[1], parts[3]
}
