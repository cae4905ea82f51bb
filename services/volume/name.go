package volume

import (
	"strings"
	"time"
)

// MaxName is the maximum length of a name in bytes. Kubernetes identifies a volume as NAME:ID, which CSI limits to 128
// bytes. An archived volume's directory name adds 34 bytes of timestamps and is limited to 255 bytes.
const MaxName = 91

// CheckName returns ErrInvalid unless name consists of 1 to MaxName lower-case letters, digits, '-' and '.', begins
// and ends with a letter or digit, and has no consecutive dots. A valid name is therefore a single, non-hidden path
// component with no special meaning to a shell or a file system.
func CheckName(name string) error {
	switch {
	case name == "":
		return failf(ErrInvalid, "a name is required")
	case len(name) > MaxName:
		return failf(ErrInvalid, "name %.20q... is %d bytes long: use at most %d", name, len(name), MaxName)
	}

	for i := range len(name) {
		if c := name[i]; !alphanumeric(c) && c != '-' && c != '.' {
			return failf(ErrInvalid, "name %q: byte %d is not a lower-case letter, digit, '-' or '.'", name, i)
		}
	}

	switch {
	case !alphanumeric(name[0]) || !alphanumeric(name[len(name)-1]):
		return failf(ErrInvalid, "name %q must begin and end with a letter or digit", name)
	case strings.Contains(name, ".."):
		return failf(ErrInvalid, "name %q must not contain consecutive dots", name)
	}

	return nil
}

func alphanumeric(c byte) bool { return c >= 'a' && c <= 'z' || c >= '0' && c <= '9' }

// archiveTime is the layout of the UTC timestamps in archive IDs.
const archiveTime = "20060102T150405Z"

// archiveID identifies a deleted volume as NAME@DELETED~EXPIRES, which is also its directory name in .archive.
type archiveID struct {
	name             string
	deleted, expires time.Time
}

// String returns the form that parseArchiveID reads.
func (a archiveID) String() string {
	return a.name + "@" + a.deleted.UTC().Format(archiveTime) + "~" + a.expires.UTC().Format(archiveTime)
}

// parseArchiveID parses an archive ID. It accepts only the canonical form that String returns.
func parseArchiveID(text string) (archiveID, error) {
	name, times, _ := strings.Cut(text, "@")
	from, to, _ := strings.Cut(times, "~")

	if err := CheckName(name); err != nil {
		return archiveID{}, failf(ErrInvalid, "archive ID %.200q: %w", text, err)
	}

	deleted, err := time.Parse(archiveTime, from)
	if err != nil {
		return archiveID{}, failf(ErrInvalid, "archive ID %.200q has no valid deletion time: copy it from \"antlerctl volume list --archived\"", text)
	}

	expires, err := time.Parse(archiveTime, to)
	if err != nil {
		return archiveID{}, failf(ErrInvalid, "archive ID %.200q has no valid expiry time", text)
	}

	id := archiveID{name: name, deleted: deleted, expires: expires}
	if id.String() != text {
		return archiveID{}, failf(ErrInvalid, "archive ID %.200q is not in canonical form", text)
	}

	return id, nil
}
