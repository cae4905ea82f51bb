package lab

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"time"

	"antler/qemu-tests/lab/native"
	"antler/services/host/wait"
)

// maxFrame is the longest Ethernet frame QEMU sends: 64 KiB with offloads.
const maxFrame = 1 << 17

// Link is one direction between two machines.
type Link struct{ From, To string }

// Rule is the fault that is applied to the frames of a Link.
type Rule struct {
	// Cut drops everything.
	Cut bool
	// Drop is the fraction of frames that are lost, from 0 to 1.
	Drop float64
	// Each frame is delayed by Delay plus a random fraction of Jitter.
	Delay, Jitter time.Duration
	// Duplicate is the fraction of frames that are delivered twice, from 0 to 1.
	Duplicate float64
}

// Switch is the network between the machines: an Ethernet switch that applies a Rule to each direction. It learns MAC
// addresses, because otherwise every frame between the replicas would wake every emulator. Each machine's QEMU
// connects to its own Unix socket with `-netdev stream`, and reconnects after each power cut. Native machines are on
// a bridge instead: see switch_bridge.go.
type Switch struct {
	mu      sync.Mutex
	ports   map[string]*port
	rules   map[Link]Rule
	learned map[macAddress]*port
	random  *rand.Rand

	// bridge is nil for emulated machines. tap is nil unless a rule needs it.
	bridge *native.Network
	tap    *native.Tap
}

// macAddress is an Ethernet address. A frame starts with the destination address, followed by the source address.
type macAddress [6]byte

// queueLength is the number of frames queued for a machine before further ones are dropped, as on a real switch. A
// paused machine must not block the others.
const queueLength = 1024

type port struct {
	name string
	// listener is nil for a native machine, which is on the bridge's port with that number.
	listener net.Listener
	number   int

	mu      sync.Mutex
	current *connection
}

// connection is a machine's connection from power-on to the power cut. Frames that are still queued then are lost, and
// not delivered to the next connection.
type connection struct {
	conn   net.Conn
	queue  chan []byte
	closed chan struct{}
}

// NewSwitch returns a switch without ports. seed determines the random faults.
func NewSwitch(seed uint64) *Switch {
	return &Switch{
		ports:   map[string]*port{},
		rules:   map[Link]Rule{},
		learned: map[macAddress]*port{},
		random:  rand.New(rand.NewPCG(seed, seed)),
	}
}

// Plug adds the port of a machine and listens on the unix socket at path.
func (s *Switch) Plug(name, path string) error {
	_ = os.Remove(path)

	listener, err := net.Listen("unix", path)
	if err != nil {
		return fmt.Errorf("open the switch's port for %s: %w", name, err)
	}

	p := &port{name: name, listener: listener}

	s.mu.Lock()
	s.ports[name] = p
	s.mu.Unlock()

	go s.serve(p)

	return nil
}

// Close unplugs every machine.
func (s *Switch) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, p := range s.ports {
		if p.listener != nil {
			p.listener.Close()
			p.attach(nil)
		}
	}

	s.closeBridge()
}

// Set applies a rule to one direction. The zero Rule heals it.
func (s *Switch) Set(link Link, rule Rule) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.rules[link] = rule
	s.program()
}

// Cut cuts both directions between a and each of others.
func (s *Switch) Cut(a string, others ...string) { s.both(Rule{Cut: true}, a, others) }

// Heal restores both directions between a and each of others.
func (s *Switch) Heal(a string, others ...string) { s.both(Rule{}, a, others) }

// HealAll restores every direction.
func (s *Switch) HealAll() {
	s.mu.Lock()
	defer s.mu.Unlock()

	clear(s.rules)
	s.program()
}

// Flap cuts the links between a and each of others for down, heals them for up, and repeats that until ctx is done. It
// leaves them healed.
func (s *Switch) Flap(ctx context.Context, down, up time.Duration, a string, others ...string) {
	for ctx.Err() == nil {
		s.Cut(a, others...)
		_ = wait.Sleep(ctx, down)

		s.Heal(a, others...)
		_ = wait.Sleep(ctx, up)
	}
}

func (s *Switch) both(rule Rule, a string, others []string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, b := range others {
		s.rules[Link{a, b}], s.rules[Link{b, a}] = rule, rule
	}

	s.program()
}

func (s *Switch) serve(p *port) {
	for {
		conn, err := p.listener.Accept()
		if err != nil {
			return
		}

		p.attach(conn)
		s.pump(p, bufio.NewReaderSize(conn, maxFrame))
		p.attach(nil)
	}
}

// pump forwards one machine's frames until its QEMU exits.
func (s *Switch) pump(from *port, conn io.Reader) {
	frame := make([]byte, 4+maxFrame)

	for {
		_, err := io.ReadFull(conn, frame[:4])
		if err != nil {
			return
		}

		length := binary.BigEndian.Uint32(frame)
		if length > maxFrame {
			return
		}

		_, err = io.ReadFull(conn, frame[4:4+length])
		if err != nil {
			return
		}

		s.forward(from, frame[:4+length])
	}
}

func (s *Switch) forward(from *port, frame []byte) {
	frame = append([]byte(nil), frame...)

	s.mu.Lock()
	defer s.mu.Unlock()

	only := s.learn(from, frame[4:])

	for name, to := range s.ports {
		if to == from || only != nil && to != only {
			continue
		}

		s.pass(s.rules[Link{from.name, name}], func() { to.send(frame) })
	}
}

// pass calls send as often and as late as the rule says for one frame. The caller holds the lock.
func (s *Switch) pass(rule Rule, send func()) {
	if rule.Cut || rule.Drop > 0 && s.random.Float64() < rule.Drop {
		return
	}

	s.deliver(rule, send)

	if rule.Duplicate > 0 && s.random.Float64() < rule.Duplicate {
		s.deliver(rule, send)
	}
}

// learn records the port of the frame's source, and returns the port of its destination. That is nil for an address
// that has sent nothing, which includes all multicast addresses. The caller holds the lock.
func (s *Switch) learn(from *port, frame []byte) *port {
	const size = len(macAddress{})

	if len(frame) < 2*size {
		return nil
	}

	s.learned[macAddress(frame[size:])] = from

	return s.learned[macAddress(frame)]
}

// deliver calls send after the rule's delay. The caller holds the lock.
func (s *Switch) deliver(rule Rule, send func()) {
	delay := rule.Delay
	if rule.Jitter > 0 {
		delay += time.Duration(s.random.Int64N(int64(rule.Jitter)))
	}

	if delay == 0 {
		send()

		return
	}

	time.AfterFunc(delay, send)
}

func (p *port) send(frame []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.current == nil {
		return
	}

	select {
	case p.current.queue <- frame:
	default:
	}
}

// drain writes queued frames to the machine until the connection is closed.
func (l *connection) drain() {
	for {
		select {
		case <-l.closed:
			return
		case frame := <-l.queue:
			// An error means that the machine lost power, which pump detects too.
			_, _ = l.conn.Write(frame)
		}
	}
}

// attach replaces the machine's connection. nil disconnects it.
func (p *port) attach(conn net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.current != nil {
		p.current.conn.Close()
		close(p.current.closed)
		p.current = nil
	}

	if conn != nil {
		p.current = &connection{conn: conn, queue: make(chan []byte, queueLength), closed: make(chan struct{})}
		go p.current.drain()
	}
}
