package gen_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/require"

	"antler/api/config/gen"
)

func machinePatch(t *testing.T, version gen.TalosVersion) (dir, patch string) {
	t.Helper()

	dir = t.TempDir()
	files := write(t, dir, lowFloating)
	files.TalosVersion = version

	_, err := files.WriteTalos(dir, gen.TalosDRBD9)
	require.NoError(t, err)

	return dir, string(readPrivate(t, filepath.Join(dir, "n1.talos-machine.yaml")))
}

func TestDefaultTalosPatchIsAsReleased(t *testing.T) {
	for _, version := range []gen.TalosVersion{"", gen.Talos113} {
		dir, patch := machinePatch(t, version)
		require.Equal(t, `machine:
    kernel:
        modules:
            - name: drbd
              parameters:
                - usermode_helper=disabled
            - name: drbd_transport_tcp
    kubelet:
        nodeIP:
            validSubnets:
                - 0.0.0.0/0
                - ::/0
                - '!10.5.0.10/32'
                - '!fd00:5::10/128'
    sysctls:
        net.ipv4.tcp_syn_linear_timeouts: "20"
        net.ipv4.tcp_thin_linear_timeouts: "1"
        vm.overcommit_memory: "1"
`, patch)

		last, err := gen.LastTalosVersion(dir)
		require.NoError(t, err)
		require.Equal(t, gen.Talos113, last)
	}
}

// The expected document follows KubeNodeConfigV1Alpha1 of Talos v1.14.0-rc.1, which machinery 1.13 cannot load.
func TestTalos114PatchUsesKubeNodeConfig(t *testing.T) {
	dir, patch := machinePatch(t, gen.Talos114)

	legacy, node, _ := strings.Cut(patch, "---\n")
	require.NotContains(t, legacy, "kubelet", "Talos 1.14 rejects even an empty machine.kubelet")
	require.Len(t, loaded(t, applied(t, talosConfig(t, machine.TypeWorker), []byte(legacy))).Machine().Kernel().Modules(), 2)
	require.YAMLEq(t, `
apiVersion: v1alpha1
kind: KubeNodeConfig
nodeIP: {validSubnets: ["0.0.0.0/0", "::/0", "!10.5.0.10/32", "!fd00:5::10/128"]}
`, node)

	last, err := gen.LastTalosVersion(dir)
	require.NoError(t, err)
	require.Equal(t, gen.Talos114, last)
}

func TestParseTalosVersion(t *testing.T) {
	for text, want := range map[string]gen.TalosVersion{
		"1.13": gen.Talos113, "v1.13.9": gen.Talos113, "v1.14": gen.Talos114, "v1.14.0-rc.1": gen.Talos114,
		"": "", "1.12": "", "1.15": "", "1.140": "", "latest": "",
	} {
		got, err := gen.ParseTalosVersion(text)
		require.Equal(t, want, got, text)
		require.Equal(t, want == "", err != nil, text)
	}
}
