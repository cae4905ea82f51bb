package gen_test

import (
	"net/netip"
	"testing"

	"github.com/siderolabs/net"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/require"

	"antler/api/config/gen"
)

// lowest has floating addresses that Talos would take before the nodes' own.
const lowest = `
name: home
floating: [10.5.0.10/24, fd00:5::10/64]
nodes:
- {name: n1, address: 10.5.0.11, replica: {device: /dev/vdb}, chunks: [{device: /dev/vdc}]}
- {name: n2, address: 10.5.0.12, replica: {device: /dev/vdb}, chunks: [{device: /dev/vdc}]}
- {name: n3, address: 10.5.0.13, chunks: [{device: /dev/vdc}]}
`

// ownSubnets is a machine configuration in which somebody has chosen networks already.
const ownSubnets = `
machine: {kubelet: {nodeIP: {validSubnets: [10.5.0.0/24]}}}
`

// taken are the addresses that Talos takes of those that n1 has while it serves, in the
// order in which Talos has them (its controllers k8s.NodeIP and etcd.Spec).
func taken(t *testing.T, subnets []string) []netip.Addr {
	t.Helper()

	var serving []netip.Addr
	for _, address := range []string{"10.5.0.10", "10.5.0.11", "fd00:5::10", "fd00:5::11"} {
		serving = append(serving, netip.MustParseAddr(address))
	}

	out, err := net.FilterIPs(serving, subnets)
	require.NoError(t, err)

	return out
}

func TestTalosTakesNoFloatingAddressForTheNodes(t *testing.T) {
	files, err := generate(t, t.TempDir(), lowest)
	require.NoError(t, err)
	patches, err := gen.NewTalosPatches(files.Nodes[0], gen.TalosDRBD9)
	require.NoError(t, err)

	both := []netip.Addr{netip.MustParseAddr("10.5.0.11"), netip.MustParseAddr("fd00:5::11")}

	for _, kind := range []machine.Type{machine.TypeControlPlane, machine.TypeWorker} {
		base := talosConfig(t, kind)
		require.Equal(t, both, taken(t, loaded(t, applied(t, base, patches.Machine)).Machine().Kubelet().NodeIP().ValidSubnets()))

		chosen := applied(t, applied(t, base, []byte(ownSubnets)), patches.Machine)
		require.Equal(t, both, taken(t, loaded(t, chosen).Machine().Kubelet().NodeIP().ValidSubnets()), "that is added to what is there")
	}

	plane := applied(t, talosConfig(t, machine.TypeControlPlane), patches.ControlPlane)
	require.Equal(t, both[:1], taken(t, loaded(t, plane).Cluster().Etcd().AdvertisedSubnets()))
}

// TestAWorkerTakesNothingOfEtcds is why that is a patch of its own.
func TestAWorkerTakesNothingOfEtcds(t *testing.T) {
	files, err := generate(t, t.TempDir(), lowest)
	require.NoError(t, err)
	patches, err := gen.NewTalosPatches(files.Nodes[0], gen.TalosDRBD9)
	require.NoError(t, err)

	_, err = loaded(t, patched(t, talosConfig(t, machine.TypeWorker), patches.ControlPlane)).Validate(metal{})
	require.ErrorContains(t, err, "only allowed on control plane machines")
}
