package lab

import (
	"encoding/binary"
	"io"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// plug adds a port and returns the machine's end of it.
func plug(t *testing.T, s *Switch, name string) net.Conn {
	t.Helper()

	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, s.Plug(name, path))

	conn, err := net.Dial("unix", path)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })

	// The port is usable once the switch has accepted the connection.
	s.mu.Lock()
	p := s.ports[name]
	s.mu.Unlock()
	require.Eventually(t, func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()

		return p.current != nil
	}, 5*time.Second, time.Millisecond)

	return conn
}

func send(t *testing.T, to net.Conn, frame string) {
	t.Helper()

	_, err := to.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...))
	require.NoError(t, err)
}

func receive(t *testing.T, from net.Conn) string {
	t.Helper()

	require.NoError(t, from.SetReadDeadline(time.Now().Add(5*time.Second)))

	head := make([]byte, 4)
	_, err := io.ReadFull(from, head)
	require.NoError(t, err)

	frame := make([]byte, binary.BigEndian.Uint32(head))
	_, err = io.ReadFull(from, frame)
	require.NoError(t, err)

	return string(frame)
}

// The test proves that a frame was lost by receiving a later frame first.
func TestSwitch(t *testing.T) {
	s := NewSwitch(1)
	defer s.Close()

	a, b, c := plug(t, s, "a"), plug(t, s, "b"), plug(t, s, "c")

	send(t, a, "to all")
	require.Equal(t, "to all", receive(t, b))
	require.Equal(t, "to all", receive(t, c))

	s.Cut("a", "b")
	send(t, a, "cut")
	require.Equal(t, "cut", receive(t, c))
	send(t, b, "cut as well")
	require.Equal(t, "cut as well", receive(t, c))

	s.Heal("a", "b")
	s.Set(Link{"b", "a"}, Rule{Drop: 1})
	send(t, b, "lost")
	require.Equal(t, "lost", receive(t, c))
	send(t, a, "the other direction")
	require.Equal(t, "the other direction", receive(t, b))
	require.Equal(t, "the other direction", receive(t, c))

	s.HealAll()

	const delay = 50 * time.Millisecond

	s.Set(Link{"b", "a"}, Rule{Delay: delay})

	sent := time.Now()

	send(t, b, "late")
	require.Equal(t, "late", receive(t, c))
	require.Equal(t, "late", receive(t, a), "the cut and dropped frames do not arrive")
	require.GreaterOrEqual(t, time.Since(sent), delay)
}

// Frames sent to a machine without power are lost, and its next QEMU takes over the port.
func TestSwitchAfterPowerCut(t *testing.T) {
	s := NewSwitch(1)
	defer s.Close()

	a, b := plug(t, s, "a"), plug(t, s, "b")
	require.NoError(t, b.Close())

	// b's next connection must receive only later frames.
	c := plug(t, s, "c")
	send(t, a, "lost")
	require.Equal(t, "lost", receive(t, c))
	s.HealAll() // takes the lock, so the frame has been offered to all ports

	again, err := net.Dial("unix", b.RemoteAddr().String())
	require.NoError(t, err)

	defer again.Close()

	// The connection is attached once a frame from it has arrived.
	send(t, again, "back")
	require.Equal(t, "back", receive(t, a))
	send(t, a, "welcome")
	require.Equal(t, "welcome", receive(t, again), "the frame sent during the power cut does not arrive")
}

func TestSwitchLearnsAddresses(t *testing.T) {
	s := NewSwitch(1)
	defer s.Close()

	a, b, c := plug(t, s, "a"), plug(t, s, "b"), plug(t, s, "c")

	const aToB, bToA, bToAll = "bbbbbbaaaaaa", "aaaaaabbbbbb", "\xff\xff\xff\xff\xff\xffbbbbbb"

	send(t, a, aToB)
	require.Equal(t, aToB, receive(t, c), "the frame is flooded, because b has sent nothing yet")

	send(t, b, bToA)
	send(t, b, bToAll)
	require.Equal(t, bToA, receive(t, a))
	require.Equal(t, bToAll, receive(t, c), "the frame for a is not flooded")
}
