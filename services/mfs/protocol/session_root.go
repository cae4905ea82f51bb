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
}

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
		// Flags, the users that root and all others are mapped to, and the ranges of goals and trash times.
		d.take(1 + 16 + 2 + 8)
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
