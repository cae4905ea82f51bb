package moosefs

import (
	"context"
	"fmt"
	"net/netip"

	"antler/services/mfs/protocol"
)

// Sessions are the clients that a master knows. It keeps one that it has no connection
// with for a day (SESSION_SUSTAIN_TIME), since its client may only be cut off, and with
// it the client's file locks: a program that waits for one would wait as long for a
// client that is gone. Who knows that it is gone ends its session.
type Sessions interface {
	Sessions(ctx context.Context) ([]protocol.Session, error)
	// EndSession reports whether the session is no more: a master keeps one that has a
	// connection.
	EndSession(ctx context.Context, id uint32) (bool, error)
}

// EndSessions ends the sessions of a machine that is without power or was reset. Those
// with a connection stay, and are counted: the master misses a machine after 10 s.
func EndSessions(ctx context.Context, master Sessions, machine netip.Addr) (ended, connected int, err error) {
	all, err := master.Sessions(ctx)
	if err != nil {
		return 0, 0, err
	}

	return endSessions(ctx, master, all, func(s protocol.Session) bool { return s.Address == machine })
}

// endSessions ends those that are over, and counts those that it couldn't.
func endSessions(ctx context.Context, master Sessions, all []protocol.Session, over func(protocol.Session) bool) (ended, connected int, err error) {
	for _, s := range all {
		if s.Closed || !over(s) {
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
