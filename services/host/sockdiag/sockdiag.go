// Package sockdiag ends TCP connections of other processes through the kernel's sock_diag
// interface (SOCK_DESTROY, CONFIG_INET_DIAG_DESTROY; module tcp_diag).
//
// netlink.SocketDestroy must not be used for that. It names a socket by addresses and ports alone,
// and the kernel looks those up as it does for a packet: where the connection has ended since it
// was listed, it finds the socket that listens on the port, and destroys that. A server that has
// lost it runs on and accepts nobody ever again.
package sockdiag

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Destroy ends a connection over IPv4 that netlink.SocketDiagTCP or SocketDiagTCPInfo has listed, and
// no other: its owner gets ECONNABORTED, its peer RST. It reports whether it did. One that has ended
// meanwhile is no error; nor is a socket that listens, which is left alone.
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
		return false, fmt.Errorf("end connection %s:%d to %s:%d: %w", id.Source, id.SourcePort, id.Destination, id.DestinationPort, err)
	}
}

// request is struct inet_diag_req_v2 of linux/inet_diag.h. Its cookie is the kernel's number for the
// socket, which no other one gets.
func request(id netlink.SocketID) []byte {
	var source, destination [16]byte

	copy(source[:], id.Source.To4())
	copy(destination[:], id.Destination.To4())

	out := []byte{unix.AF_INET, unix.IPPROTO_TCP, 0, 0}
	out = binary.NativeEndian.AppendUint32(out, 0) // states, which count in a list only
	out = binary.BigEndian.AppendUint16(out, id.SourcePort)
	out = binary.BigEndian.AppendUint16(out, id.DestinationPort)
	out = append(out, source[:]...)
	out = append(out, destination[:]...)
	out = binary.NativeEndian.AppendUint32(out, id.Interface)
	out = binary.NativeEndian.AppendUint32(out, id.Cookie[0])

	return binary.NativeEndian.AppendUint32(out, id.Cookie[1])
}
