package talos_test

import (
	"context"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"antler/api/config"
	"antler/services/platform/talos"
	"antler/services/timing"
)

func nodeConfig(name string) *config.Config {
	return &config.Config{
		Node: config.Node{Name: name},
		Cluster: config.Cluster{Nodes: []config.Member{
			{Name: "n1", Address: netip.MustParseAddr("192.168.1.11")}, {Name: "n2", Address: netip.MustParseAddr("192.168.1.12")},
		}},
	}
}

// newPreflight returns a check whose timeout allows two queries.
func newPreflight(t *testing.T, machine talos.Machine) (talos.Preflight, *observer.ObservedLogs) {
	t.Helper()

	core, logs := observer.New(zap.WarnLevel)

	return talos.Preflight{
		Machine: machine, Path: filepath.Join(t.TempDir(), "devices.yaml"), Logger: zap.New(core),
		Timeout: 10 * time.Millisecond, Interval: time.Millisecond, QueryTimeout: time.Minute,
	}, logs
}

func TestPreflightRejectsAnotherNodesConfiguration(t *testing.T) {
	for name, c := range map[string]struct {
		host, domain, address, node string
		want                        []string
	}{
		"match":               {"n2", "", "192.168.1.12/24", "n2", nil},
		"match with a domain": {"n2", "example.org", "192.168.1.12/24", "n2", nil},
		"match in upper case": {"N2", "", "192.168.1.12/24", "n2", nil},
		"another name":        {"n1", "", "192.168.1.12/24", "n2", []string{"node.name: n2 does not match the Talos host name n1"}},
		"common prefix":       {"n22", "", "192.168.1.12/24", "n2", []string{"node.name: n2 does not match the Talos host name n22"}},
		"another address": {"n2", "", "192.168.1.99/24", "n2", []string{
			"cluster.nodes[1].address: 192.168.1.12 is not among the node's addresses in Talos, [10.0.0.1 192.168.1.99]",
		}},
		"both": {"n1", "", "192.168.1.11/24", "n2", []string{"node.name: n2 does not match", "cluster.nodes[1].address: 192.168.1.12 is not"}},
	} {
		t.Run(name, func(t *testing.T) {
			machine, resources := machined(t)
			create(t, resources, hostname(c.host, c.domain), addresses("10.0.0.1/8", c.address))

			preflight, _ := newPreflight(t, machine)
			err := preflight.Run(t.Context(), nodeConfig(c.node))

			if c.want == nil {
				require.NoError(t, err)
				require.FileExists(t, preflight.Path)

				return
			}

			var problems config.Problems

			require.ErrorAs(t, err, &problems)
			require.Len(t, problems, len(c.want))
			require.NoFileExists(t, preflight.Path)

			for _, want := range c.want {
				require.ErrorContains(t, err, want)
			}
		})
	}
}

func TestPreflightWaitsForHostname(t *testing.T) {
	name := hostname("talos-abc-def", "")

	var (
		machine   talos.Machine
		resources state.State
	)

	machine, resources = machined(t, func(ctx context.Context, access state.Access) error {
		// The system disk is read last, so the first query has already read the host name.
		if access.ResourceType == block.SystemDiskType && name.TypedSpec().Hostname != "n1" {
			name.TypedSpec().Hostname = "n1"

			return resources.Update(ctx, name)
		}

		return nil
	})
	create(t, resources, name, addresses("192.168.1.11/24"), systemDisk("/dev/vda"))

	preflight, _ := newPreflight(t, machine)
	preflight.Timeout = time.Minute
	require.NoError(t, preflight.Run(t.Context(), nodeConfig("n1")))

	reserved, err := talos.ReadReservedDevices(preflight.Path)
	require.NoError(t, err)
	require.Equal(t, talos.ReservedDevices{"/dev/vda": "is Talos's system disk"}, reserved)
}

func TestPreflightToleratesMissingFacts(t *testing.T) {
	machine, resources := machined(t)
	create(t, resources, systemDisk("/dev/vda"))

	unnamed, logs := newPreflight(t, machine)
	require.NoError(t, unnamed.Run(t.Context(), nodeConfig("n1")))
	require.Equal(t, 1, logs.FilterMessageSnippet("no host name or no address yet").Len())
	require.FileExists(t, unnamed.Path, "the known devices must still be recorded")

	gone, logs := newPreflight(t, talos.Machine{Socket: filepath.Join(t.TempDir(), "gone.sock")})
	gone.Timeout = time.Minute
	require.NoError(t, gone.Run(t.Context(), nodeConfig("n1")))
	require.Equal(t, 1, logs.FilterMessageSnippet("cannot compare the node's host name").Len())

	reserved, err := talos.ReadReservedDevices(gone.Path)
	require.NoError(t, err)
	require.Empty(t, reserved)
}

// The socket accepts connections and never answers.
func TestPreflightToleratesUnresponsiveMachined(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "machine.sock")
	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)

	defer listener.Close()

	hanging, logs := newPreflight(t, talos.Machine{Socket: socket})
	hanging.Timeout, hanging.QueryTimeout = time.Minute, time.Millisecond
	require.NoError(t, hanging.Run(t.Context(), nodeConfig("n1")))
	require.Equal(t, 1, logs.Len())
}

// An active node is reset if antlerd does not restart in time, so a hanging machined must not delay the restart too
// long.
func TestQueryTimeoutFitsWatchdogTimeout(t *testing.T) {
	require.Less(t, 3*talos.QueryTimeout, timing.Default().WatchdogTimeout)
}

func TestReadReservedDevicesReportsCorruptFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "devices.yaml")
	require.NoError(t, os.WriteFile(path, []byte("- half"), 0o600))

	_, err := talos.ReadReservedDevices(path)
	require.ErrorContains(t, err, "remove "+path)
}
