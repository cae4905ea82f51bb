package drbd

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/timing"
)

func TestRenderConfig(t *testing.T) {
	spec := resources.ReplicaSpecSpec{Device: "/dev/vdb", Peer: "n2", SelfAddress: "10.0.0.1", PeerAddress: "fd00::2"}

	text, err := renderConfig84("n1", spec, timing.Default())
	require.NoError(t, err)

	for _, line := range []string{
		"protocol C;", "fencing resource-and-stonith;", "on-io-error detach;",
		"ping-int 1;", "ping-timeout 5;",
		// Below ping-int, as drbd.conf(5) requires.
		"timeout 9;",
		"after-sb-0pri disconnect;", "after-sb-1pri disconnect;", "after-sb-2pri disconnect;", "rr-conflict disconnect;",
		`on "n1" {`, "address ipv4 10.0.0.1:7789;", `on "n2" {`, "address ipv6 [fd00::2]:7789;", "meta-disk internal;",
	} {
		assert.Contains(t, text, line)
	}
}

func TestSingleNodeDisablesFencing(t *testing.T) {
	text, err := renderConfig84("n1", resources.ReplicaSpecSpec{Device: "/dev/vdb", SelfAddress: "10.0.0.1"}, timing.Default())
	require.NoError(t, err)
	assert.Contains(t, text, "fencing dont-care;")
	assert.NotContains(t, text, "n2")
}

func TestTimeoutIsAlwaysBelowPingInt(t *testing.T) {
	timing := timing.Default()
	timing.ReplicaPingInterval, timing.ReplicaTimeout = 2*time.Second, 5*time.Second

	assert.Contains(t, netOptions(timing), "timeout 19;")
}

func TestRenderConfigRejectsInvalidAddress(t *testing.T) {
	_, err := renderConfig84("n1", resources.ReplicaSpecSpec{SelfAddress: "n1.local"}, timing.Default())
	require.ErrorContains(t, err, `invalid IP address "n1.local"`)
}

// `make test-extension` checks that drbdadm 9.22 parses the expected file.
func TestRenderConfigDRBD9(t *testing.T) {
	driver := func(node string) Driver { return Driver{Node: node, Module: moduleOf(resources.DRBD9)} }

	text, err := driver("n1").RenderConfig(resources.ReplicaSpecSpec{
		Device: "/dev/vdb", Peer: "n2", SelfAddress: "10.0.0.1", PeerAddress: "fd00::2",
	}, timing.Default())
	require.NoError(t, err)

	want, err := os.ReadFile("testdata/drbd9/n1.res")
	require.NoError(t, err)
	assert.Equal(t, string(want), text)

	// Both nodes assign the same node IDs.
	text, err = driver("n2").RenderConfig(resources.ReplicaSpecSpec{
		Device: "/dev/vdb", Peer: "n1", SelfAddress: "fd00::2", PeerAddress: "10.0.0.1",
	}, timing.Default())
	require.NoError(t, err)
	assert.Contains(t, text, "on \"n2\" {\n    node-id 1;\n    address ipv6 [fd00::2]:7789;")
	assert.Contains(t, text, "on \"n1\" {\n    node-id 0;\n    address ipv4 10.0.0.1:7789;")

	text, err = driver("n1").RenderConfig(resources.ReplicaSpecSpec{Device: "/dev/vdb", SelfAddress: "10.0.0.1"}, timing.Default())
	require.NoError(t, err)
	assert.Contains(t, text, "quorum off;", "a single node has no peer to wait for")

	_, err = driver("n1").RenderConfig(resources.ReplicaSpecSpec{SelfAddress: "n1.local"}, timing.Default())
	require.ErrorContains(t, err, `invalid IP address "n1.local"`)
}

func TestVerifyRate(t *testing.T) {
	assert.Equal(t, "512K", verifyRate(128<<10), "4 minutes for 128 MiB")
	assert.Equal(t, "13981K", verifyRate(8<<20), "10 minutes for 8 GiB")
}
