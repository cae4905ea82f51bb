package protocol

import (
	"context"
	"net"
)

// PersistentClient queries one master over a reused connection, for callers that poll several times a second. Unlike
// Client, it does not prove that the master accepts new connections. It is not safe for concurrent use.
type PersistentClient struct {
	Client

	connections int
	conn        net.Conn
}

// Connections returns the number of connections made so far. After a reconnect, the master may be a different process.
func (l *PersistentClient) Connections() int { return l.connections }

// Info returns the master's status. It waits for the response until ctx is done.
func (l *PersistentClient) Info(ctx context.Context) (Info, error) {
	reused := l.conn != nil

	response, err := l.request(ctx, cmdInfo, nil)
	if err != nil && reused && ctx.Err() == nil {
		// The reused connection may lead to a master that has exited. Retry on a new one.
		response, err = l.request(ctx, cmdInfo, nil)
	}

	if err != nil {
		return Info{}, l.wrapError(cmdInfo, err)
	}

	return parseInfo(response)
}

// request sends a request over the existing connection, or dials a new one.
func (l *PersistentClient) request(ctx context.Context, command uint32, body []byte) ([]byte, error) {
	if l.conn == nil {
		conn, err := l.dial(ctx)
		if err != nil {
			return nil, err
		}

		l.conn = conn
		l.connections++
	}

	response, err := roundTrip(ctx, l.conn, command, body)
	// If ctx ended at the last moment, its deadline is set on the connection and would fail the next request.
	if err != nil || ctx.Err() != nil {
		l.disconnect()
	}

	return response, err
}

// disconnect closes the connection, if there is one.
func (l *PersistentClient) disconnect() {
	if l.conn != nil {
		_ = l.conn.Close() // no data is in flight
	}

	l.conn = nil
}
