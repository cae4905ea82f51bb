package native

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// TapHeader is the length of the virtio_net_hdr that precedes each frame of a Tap. A veth pair leaves checksums and
// segmentation undone, and the header carries that state to the receiver.
const TapHeader = 10

const (
	maxTapFrame = 1 << 17
	tapBuffer   = 8 << 20
	// etherType is the offset of an Ethernet frame's type.
	etherType = 12
)

// Tap copies the frames that machines send, including those that the bridge blocks, and delivers frames past the
// bridge. With it the lab delays and duplicates frames on a kernel without netem.
type Tap struct {
	file *os.File
	raw  syscall.RawConn
}

// Tap calls received with each frame and its port until the Tap is closed. The frame is valid only during the call.
func (n *Network) Tap(received func(port int, frame []byte)) (*Tap, error) {
	t := &Tap{}

	err := inNamespace(n.namespace, func() error {
		all := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ALL))

		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, int(all))
		if err != nil {
			return err
		}

		t.file = os.NewFile(uintptr(fd), "tap")
		t.raw, err = t.file.SyscallConn()

		return errors.Join(err,
			unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VNET_HDR, 1),
			unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1),
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, tapBuffer),
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, tapBuffer))
	})
	if err != nil {
		t.file.Close()

		return nil, fmt.Errorf("tap the lab's network: %w", err)
	}

	go t.receive(received)

	return t, nil
}

func (t *Tap) receive(received func(port int, frame []byte)) {
	buffer := make([]byte, maxTapFrame)

	for {
		var (
			length int
			from   unix.Sockaddr
			failed error
		)

		closed := t.raw.Read(func(fd uintptr) bool {
			length, from, failed = unix.Recvfrom(int(fd), buffer, 0)

			return !errors.Is(failed, unix.EAGAIN)
		})
		if closed != nil {
			return
		}

		if link, ok := from.(*unix.SockaddrLinklayer); ok && failed == nil && link.Ifindex > portIndexBase && length >= TapHeader+etherType+2 {
			received(link.Ifindex-portIndexBase, buffer[:length])
		}
	}
}

// Send delivers a frame from this Tap to the machine at the port. The frame is lost if that is off or busy.
func (t *Tap) Send(port int, frame []byte) {
	to := &unix.SockaddrLinklayer{Ifindex: PortIndex(port), Protocol: binary.NativeEndian.Uint16(frame[TapHeader+etherType:])}

	_ = t.raw.Control(func(fd uintptr) { _ = unix.Sendto(int(fd), frame, 0, to) })
}

// Close stops the Tap.
func (t *Tap) Close() { t.file.Close() }
