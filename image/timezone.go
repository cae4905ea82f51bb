package main

import (
	"encoding/binary"
	"errors"
	"path/filepath"
	"slices"
)

// utcZone is the target of /etc/localtime. systemd takes the zone's name from this path.
const utcZone = "usr/share/zoneinfo/UTC"

// installTimeZone provides UTC in the files that many charts mount from the host; their pods do not start without them.
// The image has no tzdata.
func installTimeZone(root string) error {
	return errors.Join(
		put(filepath.Join(root, utcZone), utcZoneFile(), 0o644),
		put(filepath.Join(root, "etc/timezone"), []byte("UTC\n"), 0o644),
	)
}

// utcZoneFile returns UTC in TZif format, version 2: https://www.rfc-editor.org/rfc/rfc8536#section-3
func utcZoneFile() []byte {
	const name = "UTC\x00"
	// The magic and version, 15 unused bytes, and zero counts of indicators (two kinds), leap seconds and transitions.
	block := append([]byte("TZif2"), make([]byte, 15+4*4)...)
	block = binary.BigEndian.AppendUint32(block, 1) // local time types
	block = binary.BigEndian.AppendUint32(block, uint32(len(name)))
	block = append(block, make([]byte, 6)...) // the type: no offset, no daylight saving time, the first name
	block = append(block, name...)
	// Without transitions, the blocks for version 1 and version 2 are identical.
	return slices.Concat(block, block, []byte("\nUTC0\n"))
}
