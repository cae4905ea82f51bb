//go:build packages

package suite

import (
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs/testcluster"
)

// Client commands, from MFSCommunication.h. A response's command is the request's plus one.
const (
	rawTrashRecover  = 382
	rawTrashRemove   = 384
	rawRegister      = 400
	rawMkdir         = 418
	rawWriteChunk    = 434
	rawSetTrashPath  = 456
	rawUndelete      = 458
	rawPurge         = 460
	rawFlock         = 492
	rawSetAttributes = 554
	rawOpenFiles     = 700
	rawSetTimes      = 701
)

const (
	// registerBlob begins every registration (FUSE_REGISTER_BLOB_ACL).
	registerBlob = "DjI1GAQDULI5d2YjA26ypc3ovkhjvhciTQVx3CS4nYgtBoUcsljiVpsErJENHaw0"
	// clientVersion is 4.57.5 on the wire.
	clientVersion = uint32(4<<16 | 57<<8 | 5*2)
	rootInode     = uint32(1)
)

// rawSession is a client session without a mount. It sends requests that no tool sends, or not on demand.
type rawSession struct {
	t    testing.TB
	conn net.Conn
	id   uint32
}

// newRawSession registers a session with the given description. A nonzero id takes over that session.
func newRawSession(t testing.TB, c *testcluster.Cluster, info string, id uint32) *rawSession {
	return registerRaw(t, c, uint8(2), clientVersion, uint32(len(info)), info, uint32(2), "/\x00", id)
}

// newTrashSession registers a session as "mfsmount -m" does.
func newTrashSession(t testing.TB, c *testcluster.Cluster) *rawSession {
	return registerRaw(t, c, uint8(5), clientVersion, uint32(5), "trash")
}

func registerRaw(t testing.TB, c *testcluster.Cluster, fields ...any) *rawSession {
	c.AwaitMaster()
	conn, err := net.Dial("tcp", c.Addr(testcluster.ClientPort))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })

	s := &rawSession{t: t, conn: conn}
	s.send(rawRegister, append([]any{registerBlob}, fields...)...)
	response := s.receive(rawRegister + 1)
	require.Greater(t, len(response), 8, "the registration was refused: %v", response)
	s.id = binary.BigEndian.Uint32(response[4:])
	go s.keepAlive()
	return s
}

// keepAlive sends empty packets until the connection closes, because the master drops a client that is silent for 10 s.
func (s *rawSession) keepAlive() {
	for range time.Tick(time.Second) {
		if _, err := s.conn.Write(make([]byte, 8)); err != nil {
			return
		}
	}
}

// send sends strings as they are, and numbers in network byte order.
func (s *rawSession) send(command uint32, fields ...any) {
	var body []byte
	for _, field := range fields {
		if text, ok := field.(string); ok {
			field = []byte(text)
		}
		var err error
		body, err = binary.Append(body, binary.BigEndian, field)
		require.NoError(s.t, err)
	}
	header := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, command), uint32(len(body)))
	_, err := s.conn.Write(append(header, body...))
	require.NoError(s.t, err)
}

func (s *rawSession) receive(command uint32) []byte {
	require.NoError(s.t, s.conn.SetReadDeadline(time.Now().Add(testcluster.Timeout)))
	for {
		var header struct{ Command, Length uint32 }
		require.NoError(s.t, binary.Read(s.conn, binary.BigEndian, &header))
		body := make([]byte, header.Length)
		_, err := io.ReadFull(s.conn, body)
		require.NoError(s.t, err)
		if header.Command == command {
			return body
		}
	}
}

// call sends a request after a message ID, and requires that the response is not an error status.
func (s *rawSession) call(command uint32, fields ...any) {
	s.t.Helper()
	s.send(command, append([]any{uint32(1)}, fields...)...)
	if response := s.receive(command + 1); len(response) == 5 {
		require.Zero(s.t, response[4], "status of command %d", command)
	}
}

// mkdir creates a directory in the root, as root.
func (s *rawSession) mkdir(name string) {
	s.t.Helper()
	s.call(rawMkdir, rootInode, uint8(len(name)), name, uint16(0o755), uint16(0), uint32(0), uint32(1), uint32(0), uint8(0))
}

// hangUp disconnects, and waits until the master has closed its side too.
func (s *rawSession) hangUp() {
	require.NoError(s.t, s.conn.(*net.TCPConn).CloseWrite())
	require.NoError(s.t, s.conn.SetReadDeadline(time.Now().Add(testcluster.Timeout)))
	_, err := io.Copy(io.Discard, s.conn)
	require.NoError(s.t, err)
}
