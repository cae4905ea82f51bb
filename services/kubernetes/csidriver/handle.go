package csidriver

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/google/uuid"

	"antler/services/volume"
)

// DriverName is the driver's name in CSIDriver and StorageClass.
const DriverName = "moosefs.csi.antler"

// Handle identifies a volume or a snapshot in Kubernetes. Its text form is NAME:ID.
type Handle struct {
	Name string
	// ID is a UUID in canonical form.
	ID string
}

// String returns the text form, which ParseHandle accepts.
func (h Handle) String() string { return h.Name + ":" + h.ID }

// ParseHandle parses a handle. It accepts only the output of String for a valid volume name, and never a path.
func ParseHandle(text string) (Handle, error) {
	name, id, found := strings.Cut(text, ":")
	if !found {
		return Handle{}, fmt.Errorf("handle %.200q is not of the form NAME:ID", text)
	}

	if err := volume.CheckName(name); err != nil {
		return Handle{}, fmt.Errorf("handle %.200q: %w", text, err)
	}

	parsed, err := uuid.Parse(id)
	if err != nil || parsed.String() != id {
		return Handle{}, fmt.Errorf("handle %.200q: the ID after ':' is not a UUID", text)
	}

	return Handle{Name: name, ID: id}, nil
}

// hashPrefix is the prefix of the names that safeName derives from invalid volume names.
const hashPrefix = "csi-"

// hashLength is the number of hex digits in a hashed name. 160 bits rule out collisions.
const hashLength = 40

// safeName returns the volume or snapshot name for a CSI name. CSI allows any 128 bytes, so a name that is invalid or
// starts with hashPrefix is hashed. Other names are returned unchanged.
func safeName(name string) string {
	if volume.CheckName(name) == nil && !strings.HasPrefix(name, hashPrefix) {
		return name
	}

	return hashedName(name)
}

func hashedName(name string) string {
	sum := sha256.Sum256([]byte(name))

	return hashPrefix + hex.EncodeToString(sum[:])[:hashLength]
}
