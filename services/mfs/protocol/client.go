package protocol

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// Commands between a client and the master, relative to PROTO_BASE (which is 0) in MFSCommunication.h. A response's
// command is the request's plus one.
const (
	cmdNop             = 0
	cmdUnknown         = 1
	cmdBadSize         = 2
	cmdForceTimeout    = 5
	cmdChunkserverList = 500
	cmdSessionList     = 508
	cmdInfo            = 510
	cmdChunksMatrix    = 516
	cmdMetaloggerList  = 522
	cmdSessionCommand  = 526
)

// maxResponseSize limits the body of a response (MATOCL_MAXPACKETSIZE).
const maxResponseSize = 50_000_000

// requestTimeout limits each request, even if the caller's context has no deadline.
const requestTimeout = 5 * time.Second

// Client queries the master at one address. Each request uses a new connection, which proves that the master still
// accepts connections. See Persistent for an alternative.
type Client struct {
	// Address is the master's client address, such as "10.0.0.100:9421".
	Address string

	persistent *PersistentClient
}

// Persistent returns a copy of c that sends all requests over one connection, until disconnect is called. The copy is
// not safe for concurrent use.
func (c Client) Persistent() (client Client, disconnect func()) {
	c.persistent = &PersistentClient{Client: Client{Address: c.Address}}

	return c, c.persistent.disconnect
}

// Probe requests Info from the master at addr. It is the only test of whether a master is serving: a running process
// or an open port proves nothing.
func Probe(ctx context.Context, addr string) (Info, error) {
	return Client{Address: addr}.Info(ctx)
}

// Info returns the master's status.
func (c Client) Info(ctx context.Context) (Info, error) {
	return query(ctx, c, cmdInfo, nil, parseInfo)
}

// Chunkservers returns the chunkservers that the master knows.
func (c Client) Chunkservers(ctx context.Context) ([]Chunkserver, error) {
	// Mode 1 includes the maintenance time.
	return query(ctx, c, cmdChunkserverList, []byte{1}, parseChunkservers)
}

// Sessions returns the client sessions.
func (c Client) Sessions(ctx context.Context) ([]Session, error) {
	// Mode 255 is the short form.
	return query(ctx, c, cmdSessionList, []byte{0xff}, parseSessions)
}

// SessionRoots returns the client sessions with their root directories.
func (c Client) SessionRoots(ctx context.Context) ([]SessionRoot, error) {
	// Mode 2 includes each session's root directory.
	return query(ctx, c, cmdSessionList, []byte{2}, parseSessionRoots)
}

// Metaloggers returns the connected metaloggers.
func (c Client) Metaloggers(ctx context.Context) ([]Metalogger, error) {
	return query(ctx, c, cmdMetaloggerList, nil, parseMetaloggers)
}

// Health returns the numbers of chunks that lack copies.
func (c Client) Health(ctx context.Context) (Health, error) {
	return query(ctx, c, cmdChunksMatrix, nil, parseHealth)
}

func query[T any](ctx context.Context, c Client, command uint32, body []byte, parse func([]byte) (T, error)) (T, error) {
	response, err := c.request(ctx, command, body)
	if err != nil {
		var zero T

		return zero, c.wrapError(command, err)
	}

	return parse(response)
}

func (c Client) wrapError(command uint32, err error) error {
	return fmt.Errorf("query the master at %s (command %d): %w", c.Address, command, err)
}

func (c Client) request(ctx context.Context, command uint32, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	if c.persistent != nil {
		return c.persistent.request(ctx, command, body)
	}

	conn, err := c.dial(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	return roundTrip(ctx, conn, command, body)
}

func (c Client) dial(ctx context.Context) (net.Conn, error) {
	var dialer net.Dialer

	return dialer.DialContext(ctx, "tcp", c.Address)
}

// roundTrip performs one request on conn. After an error, conn must not be reused.
func roundTrip(ctx context.Context, conn net.Conn, command uint32, body []byte) ([]byte, error) {
	// Interrupt the exchange when ctx is canceled or its deadline passes.
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()

	response, err := exchange(conn, command, body)
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("no response: %w", ctx.Err())
	}

	return response, err
}

// errUnknownCommand means that the peer rejected the command or its size.
var errUnknownCommand = errors.New("command is not supported by the peer")

// maxStray limits the packets that are read while waiting for a response.
const maxStray = 16

// exchange sends a request and reads packets until its response arrives.
func exchange(conn io.ReadWriter, command uint32, body []byte) ([]byte, error) {
	_, err := conn.Write(packet(command, body))
	if err != nil {
		return nil, fmt.Errorf("send: %w", err)
	}

	for range maxStray {
		got, response, err := readPacket(conn)
		if err != nil {
			return nil, err
		}

		switch got {
		case command + 1:
			return response, nil
		case cmdNop, cmdForceTimeout:
		case cmdUnknown, cmdBadSize:
			return nil, errUnknownCommand
		default:
			return nil, fmt.Errorf("unexpected response %d: is this a MooseFS master?", got)
		}
	}

	return nil, fmt.Errorf("no response within %d packets", maxStray)
}

func packet(command uint32, body []byte) []byte {
	out := binary.BigEndian.AppendUint32(nil, command)
	out = binary.BigEndian.AppendUint32(out, uint32(len(body)))

	return append(out, body...)
}

func readPacket(conn io.Reader) (uint32, []byte, error) {
	var header [8]byte

	_, err := io.ReadFull(conn, header[:])
	if err != nil {
		return 0, nil, fmt.Errorf("read header: %w", err)
	}

	command, length := binary.BigEndian.Uint32(header[:4]), binary.BigEndian.Uint32(header[4:])
	if length > maxResponseSize {
		return 0, nil, fmt.Errorf("packet %d has %d bytes: is this a MooseFS master?", command, length)
	}

	// Allocate for the bytes that arrive, not for the length that the header claims.
	body, err := io.ReadAll(io.LimitReader(conn, int64(length)))
	if err == nil && len(body) < int(length) {
		err = io.ErrUnexpectedEOF
	}

	if err != nil {
		return 0, nil, fmt.Errorf("read packet %d: %w", command, err)
	}

	return command, body, nil
}
