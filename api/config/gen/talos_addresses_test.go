package gen_test

import (
	"net/netip"
	"testing"

	"github.com/siderolabs/net"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/require"

	"antler/api/config/gen"
)

// lowFloating is a cluster file whose floating addresses Talos would prefer to the nodes' own.
const lowFloating = `
name: home
floating: [10.5.0.10/24, fd00:5::10/64]
nodes:
- {name: n1, address: 10.5.0.11, replica: {device: /dev/vdb}, chunks: [{device: /dev/vdc}]}
- {name: n2, address: 10.5.0.12, replica: {device: /dev/vdb}, chunks: [{device: /dev/vdc}]}
- {name: n3, address: 10.5.0.13, chunks: [{device: /dev/vdc}]}
`

// existingSubnets is a patch with which the operator has already set a subnet filter.
const existingSubnets = `
machine: {kubelet: {nodeIP: {validSubnets: [10.5.0.0/24]}}}
`

// selectedAddresses returns the addresses that Talos selects while n1 is active, in the order that its k8s.NodeIP and
// etcd.Spec controllers use.
func selectedAddresses(t *testing.T, subnets []string) []netip.Addr {
	t.Helper()

	var serving []netip.Addr
	for _, address := range []string{"10.5.0.10", "10.5.0.11", "fd00:5::10", "fd00:5::11"} {
		serving = append(serving, netip.MustParseAddr(address))
	}

	out, err := net.FilterIPs(serving, subnets)
	require.NoError(t, err)

	return out
}

func TestTalosExcludesFloatingAddresses(t *testing.T) {
	files, err := generate(t, t.TempDir(), lowFloating)
	require.NoError(t, err)
	patches, err := gen.NewTalosPatches(files.Nodes[0], gen.Talos113, gen.TalosDRBD9)
	require.NoError(t, err)

	both := []netip.Addr{netip.MustParseAddr("10.5.0.11"), netip.MustParseAddr("fd00:5::11")}

	for _, kind := range []machine.Type{machine.TypeControlPlane, machine.TypeWorker} {
		base := talosConfig(t, kind)
		require.Equal(t, both, selectedAddresses(t, loaded(t, applied(t, base, patches.Machine)).Machine().Kubelet().NodeIP().ValidSubnets()))

		chosen := applied(t, applied(t, base, []byte(existingSubnets)), patches.Machine)
		require.Equal(t, both, selectedAddresses(t, loaded(t, chosen).Machine().Kubelet().NodeIP().ValidSubnets()), "the patch must also work when appended to an existing filter")
	}

	plane := applied(t, talosConfig(t, machine.TypeControlPlane), patches.ControlPlane)
	require.Equal(t, both[:1], selectedAddresses(t, loaded(t, plane).Cluster().Etcd().AdvertisedSubnets()))
}

// TestWorkerRejectsControlPlanePatch shows why the etcd filter is a separate patch.
func TestWorkerRejectsControlPlanePatch(t *testing.T) {
	files, err := generate(t, t.TempDir(), lowFloating)
	require.NoError(t, err)
	patches, err := gen.NewTalosPatches(files.Nodes[0], gen.Talos113, gen.TalosDRBD9)
	require.NoError(t, err)

	_, err = loaded(t, patched(t, talosConfig(t, machine.TypeWorker), patches.ControlPlane)).Validate(metal{})
	require.ErrorContains(t, err, "only allowed on control plane machines")
}
