package protocol

import (
	"fmt"
	"strings"
)

// SessionRoot is a client session with its root directory: MATOCL_SESSION_LIST, mode 2 (sessions_data_session in
// MooseFS's sessions.c). The master resolves the path for each request, so a directory that was renamed after the
// client mounted it has its new path.
type SessionRoot struct {
	Session

	// Root is the absolute path from the MooseFS root.
	Root string
	// Export is the ID of the stored export that admitted the client, or 0.
	Export uint32
}

// exportMarker, as a session's "mapall" user, means that the group is an export's ID (antler_exports.h).
const exportMarker = 0x416e746c

func parseSessionRoots(body []byte) ([]SessionRoot, error) {
	d := decoder{rest: body}

	// Each session ends with two sets of this many counters: for the current hour and the previous one.
	counters := int(d.u16())

	var all []SessionRoot

	for len(d.rest) > 0 {
		var s SessionRoot

		s.ID, s.Address = d.u32(), d.addr()
		d.take(8) // client version, open files

		s.Connected = d.u8() > 0
		d.take(4) // time until expiry

		s.Path, s.Root = strings.TrimRight(d.text(), "\x00"), d.text()
		d.take(1 + 8) // flags, and the user and group that root is mapped to

		if user, group := d.u32(), d.u32(); user == exportMarker {
			s.Export = group
		}

		d.take(2 + 8) // ranges of goals and trash times
		d.take(2 * 4 * counters)

		if d.err != nil {
			return nil, fmt.Errorf("parse the session list with roots: %w", d.err)
		}

		all = append(all, s)
	}

	if d.err != nil {
		return nil, fmt.Errorf("parse the session list with roots: %w", d.err)
	}

	return all, nil
}
