package moosefs

import (
	"context"
	"fmt"
	"net/netip"

	"antler/services/mfs/protocol"
)

// Sessions lists and ends the master's client sessions. The master keeps a disconnected session and its file locks for
// a day (SESSION_SUSTAIN_TIME), because the client may only be partitioned. If the client is dead, an application that
// needs one of its locks would wait that long, so Antler ends the sessions of clients that it knows to be dead.
type Sessions interface {
	Sessions(ctx context.Context) ([]protocol.Session, error)
	// EndSession ends a session and reports whether it is gone. The master keeps a session that is still connected.
	EndSession(ctx context.Context, id uint32) (bool, error)
}

// EndSessions ends the sessions of a host that is powered off or was reset. Sessions that are still connected are kept
// and counted: the master takes 10 s to notice that a host is gone.
func EndSessions(ctx context.Context, master Sessions, host netip.Addr) (ended, connected int, err error) {
	all, err := master.Sessions(ctx)
	if err != nil {
		return 0, 0, err
	}

	return endSessions(ctx, master, all, func(s protocol.Session) bool { return s.Address == host })
}

// endSessions ends the sessions for which isStale returns true, and counts those that are still connected.
func endSessions(ctx context.Context, master Sessions, all []protocol.Session, isStale func(protocol.Session) bool) (ended, connected int, err error) {
	for _, s := range all {
		if s.Closed || !isStale(s) {
			continue
		}

		gone, err := master.EndSession(ctx, s.ID)
		if err != nil {
			return ended, connected, fmt.Errorf("end the session of %s at %s: %w", s.Address, s.Path, err)
		}

		if gone {
			ended++
		} else {
			connected++
		}
	}

	return ended, connected, nil
}
