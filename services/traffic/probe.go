package traffic

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"antler/api/constants"
)

// TCPProber probes a host by connecting to the port of the Antler API.
type TCPProber struct{}

// hostProbeTimeout leaves time for one SYN retransmission, which TCP sends after a second.
const hostProbeTimeout = 1200 * time.Millisecond

// Unreachable implements HostProber. A local error, such as having no network, is no evidence about the other host. A
// timeout or a failed address resolution (EHOSTUNREACH) is.
func (TCPProber) Unreachable(ctx context.Context, ip netip.Addr) bool {
	dialer := net.Dialer{Timeout: hostProbeTimeout}

	conn, err := dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(ip, constants.APIPort).String())
	if err == nil {
		_ = conn.Close()

		return false
	}

	var failure net.Error

	return ctx.Err() == nil && (errors.As(err, &failure) && failure.Timeout() || errors.Is(err, unix.EHOSTUNREACH))
}
