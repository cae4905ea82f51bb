// Package sockdiag aborts TCP connections of other processes through the kernel's sock_diag interface (SOCK_DESTROY,
// CONFIG_INET_DIAG_DESTROY; module tcp_diag).
//
// Do not use netlink.SocketDestroy for this. It identifies a socket only by addresses and ports, which the kernel
// looks up as it would for a packet. If the connection has closed since it was listed, the lookup finds the listening
// socket on that port and destroys it. The server then keeps running, but never accepts another connection.
package sockdiag

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Destroy aborts exactly the given IPv4 connection, as listed by netlink.SocketDiagTCP or SocketDiagTCPInfo. Its owner
// gets ECONNABORTED and its peer receives RST. Destroy reports whether it aborted the connection. For a connection
// that has already closed, and for a listening socket, it does nothing and returns no error.
func Destroy(listed *netlink.Socket) (bool, error) {
	if listed.State == netlink.TCP_LISTEN {
		return false, nil
	}

	id := listed.ID
	req := nl.NewNetlinkRequest(nl.SOCK_DESTROY, unix.NLM_F_ACK)
	req.AddRawData(request(id))

	_, err := req.Execute(unix.NETLINK_INET_DIAG, 0)

	switch {
	case err == nil:
		return true, nil
	case errors.Is(err, unix.ENOENT):
		return false, nil
	default:
		return false, fmt.Errorf("abort connection %s:%d to %s:%d: %w", id.Source, id.SourcePort, id.Destination, id.DestinationPort, err)
	}
}

// request encodes struct inet_diag_req_v2 of linux/inet_diag.h. The cookie is the kernel's unique ID for the socket.
func request(id netlink.SocketID) []byte {
	var source, destination [16]byte

	copy(source[:], id.Source.To4())
	copy(destination[:], id.Destination.To4())

	out := []byte{unix.AF_INET, unix.IPPROTO_TCP, 0, 0}
	out = binary.NativeEndian.AppendUint32(out, 0) // idiag_states, used only for dumps
	out = binary.BigEndian.AppendUint16(out, id.SourcePort)
	out = binary.BigEndian.AppendUint16(out, id.DestinationPort)
	out = append(out, source[:]...)
	out = append(out, destination[:]...)
	out = binary.NativeEndian.AppendUint32(out, id.Interface)
	out = binary.NativeEndian.AppendUint32(out, id.Cookie[0])

	return binary.NativeEndian.AppendUint32(out, id.Cookie[1])
}
