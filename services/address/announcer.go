package address

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
)

// sendTimeout bounds the time for which a link may block an announcement.
const sendTimeout = 200 * time.Millisecond

// NewAnnouncer implements Network.
func (Kernel) NewAnnouncer(link string, addr netip.Addr, claimed func(net.HardwareAddr)) (Announcer, error) {
	ifi, err := net.InterfaceByName(link)
	if err != nil {
		return nil, err
	}

	if len(ifi.HardwareAddr) != 6 {
		return nil, fmt.Errorf("interface %s is not Ethernet: the address cannot be announced to neighbors", link)
	}

	if addr.Is4() {
		return newARPAnnouncer(ifi, addr, claimed)
	}

	return newNDPAnnouncer(ifi, addr, claimed)
}

// claimListener is a raw socket that receives the frames in which other hosts claim an address.
type claimListener struct {
	conn *packet.Conn
	done chan struct{}
}

// listenForClaims opens a raw socket for the frames of one protocol that pass the filter. It calls claimed with the
// MAC address of every sender other than this interface. sender extracts that address, and returns false if the frame
// is not a claim.
func listenForClaims(ifi *net.Interface, protocol int, filter []bpf.Instruction,
	sender func(frame []byte) (net.HardwareAddr, bool), claimed func(net.HardwareAddr),
) (*claimListener, error) {
	program, err := bpf.Assemble(filter)
	if err != nil {
		return nil, err
	}

	conn, err := packet.Listen(ifi, packet.Raw, protocol, &packet.Config{Filter: program})
	if err != nil {
		return nil, err
	}

	l := &claimListener{conn: conn, done: make(chan struct{})}

	go func() {
		defer close(l.done)

		frame := make([]byte, 256)

		for {
			n, _, err := conn.ReadFrom(frame)
			if err != nil {
				// The socket was closed, or the interface is gone. In the second case the next reconcile finds the
				// address missing and creates a new announcer.
				return
			}

			if from, ok := sender(frame[:n]); ok && !slices.Equal(from, ifi.HardwareAddr) {
				claimed(from)
			}
		}
	}()

	return l, nil
}

// send transmits one frame.
func (l *claimListener) send(frame []byte) error {
	if err := l.conn.SetWriteDeadline(time.Now().Add(sendTimeout)); err != nil {
		return err
	}

	_, err := l.conn.WriteTo(frame, &packet.Addr{HardwareAddr: frame[:6]})

	return err
}

// Close stops the listener. claimed is not called after Close returns.
func (l *claimListener) Close() error {
	err := l.conn.Close()
	<-l.done

	return err
}
