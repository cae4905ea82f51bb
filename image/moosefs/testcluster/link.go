package testcluster

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Link is a proxy in front of one of the master's ports that counts and drops packets. It holds new connections while no
// master listens.
type Link struct {
	// Port is the value for Options.MasterPort.
	Port string

	tb testing.TB
	// dialGate is locked to hold new connections.
	dialGate sync.RWMutex

	mu    sync.Mutex
	seen  map[uint32]int
	conns []net.Conn
	// dropType is the packet type to drop, or 0.
	dropType uint32
}

// Link returns a new proxy to a port of the master.
func (c *Cluster) Link(port string) *Link {
	listener, err := net.Listen("tcp", c.Addr("0"))
	require.NoError(c.tb, err)
	l := &Link{tb: c.tb, seen: map[uint32]int{}}
	_, l.Port, _ = net.SplitHostPort(listener.Addr().String())
	c.tb.Cleanup(func() {
		listener.Close()
		l.Heal()
	})
	ctx := c.tb.Context()
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			go l.connect(ctx, near, c.Addr(port))
		}
	}()
	return l
}

// connect dials the master, retrying until it is up, and forwards packets in both directions.
func (l *Link) connect(ctx context.Context, near net.Conn, to string) {
	defer near.Close()
	for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		l.dialGate.RLock()
		far, err := new(net.Dialer).DialContext(ctx, "tcp", to)
		l.dialGate.RUnlock()
		if err != nil {
			continue
		}
		l.mu.Lock()
		l.conns = append(l.conns, near)
		l.mu.Unlock()
		go l.forward(near, far)
		l.forward(far, near)
		return
	}
}

// forward copies packets and splits each into two writes, as a network may.
func (l *Link) forward(to, from net.Conn) {
	defer to.Close()
	for {
		packet := make([]byte, 8)
		if _, err := io.ReadFull(from, packet); err != nil {
			return
		}
		packet = append(packet, make([]byte, binary.BigEndian.Uint32(packet[4:]))...)
		if _, err := io.ReadFull(from, packet[8:]); err != nil {
			return
		}
		if l.passes(binary.BigEndian.Uint32(packet)) {
			// A failed write ends the other direction, which closes this one.
			_, _ = to.Write(packet[:len(packet)/2])
			_, _ = to.Write(packet[len(packet)/2:])
			l.count(binary.BigEndian.Uint32(packet))
		}
	}
}

// passes reports whether to forward a packet of the type, and counts it if not.
func (l *Link) passes(kind uint32) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if kind != 0 && kind == l.dropType {
		l.seen[kind]++
		return false
	}
	return true
}

func (l *Link) count(kind uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen[kind]++
}

// Seen returns how many packets of the type have been forwarded or dropped, in either direction.
func (l *Link) Seen(kind uint32) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seen[kind]
}

// Expect returns a function that waits until the next packet of the type has been forwarded or dropped.
func (l *Link) Expect(kind uint32) (await func()) { return l.awaitMore(kind, l.Seen(kind)) }

func (l *Link) awaitMore(kind uint32, before int) func() {
	return func() {
		l.tb.Helper()
		Await(l.tb, fmt.Sprintf("a packet of type %d", kind), func() bool { return l.Seen(kind) > before })
	}
}

// Drop starts dropping packets of the type. await waits for the first one.
func (l *Link) Drop(kind uint32) (await func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropType = kind
	return l.awaitMore(kind, l.seen[kind])
}

// Hold keeps new connections from reaching the master until release is called.
func (l *Link) Hold() (release func()) {
	l.dialGate.Lock()
	return sync.OnceFunc(l.dialGate.Unlock)
}

// Heal closes the link's connections and stops dropping packets.
func (l *Link) Heal() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, conn := range l.conns {
		conn.Close()
	}
	l.conns = nil
	l.dropType = 0
}
