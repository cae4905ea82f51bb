package address

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/services/host/netnstest"
)

// The caller retries while its Announcer is nil, so a failure must not return a nil pointer inside the interface.
func TestFailedAnnouncerIsNil(t *testing.T) {
	netnstest.Enter(t)

	missing := &net.Interface{Index: 1000, Name: "missing", HardwareAddr: make(net.HardwareAddr, 6)}

	var announcers [2]Announcer

	var err error

	announcers[0], err = newARPAnnouncer(missing, netip.MustParseAddr("192.0.2.1"), nil)
	require.Error(t, err)

	announcers[1], err = newNDPAnnouncer(missing, netip.MustParseAddr("2001:db8::1"), nil)
	require.Error(t, err)

	require.True(t, announcers == [2]Announcer{}, "got %#v", announcers)
}
