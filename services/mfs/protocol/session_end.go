package protocol

import (
	"context"
	"encoding/binary"
	"fmt"
)

// removeSession is MFS_SESSION_COMMAND_REMOVE.
const removeSession = 0

// The master's responses to removeSession: MFS_STATUS_OK, MFS_ERROR_NOTFOUND and MFS_ERROR_ACTIVE.
const (
	statusOK       = 0
	statusNotFound = 41
	statusActive   = 42
)

// EndSession makes the master remove a session, which releases its client's locks and open files. It reports whether
// the session is gone: the master keeps a session that is still connected (sessions_force_remove in MooseFS's
// sessions.c).
func (c Client) EndSession(ctx context.Context, id uint32) (bool, error) {
	status, err := query(ctx, c, cmdSessionCommand, binary.BigEndian.AppendUint32([]byte{removeSession}, id), parseStatus)
	if err != nil {
		return false, err
	}

	switch status {
	case statusOK, statusNotFound:
		return true, nil
	case statusActive:
		return false, nil
	default:
		return false, fmt.Errorf("the master at %s refused to end session %d: status %d", c.Address, id, status)
	}
}

func parseStatus(body []byte) (uint8, error) {
	d := decoder{rest: body}
	status := d.u8()

	return status, d.err
}
