package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/kernel"
)

func TestCheckK3sKernel(t *testing.T) {
	const release = "6.12"
	root := t.TempDir()
	config := "CONFIG_" + strings.Join(k3sOptions, "=m\nCONFIG_") + "=y\n"
	modules := "kernel/" + strings.Join(k3sModules, ".ko:\nkernel/") + ".ko:\n"
	check := func(config, modules, builtin string) error {
		require.NoError(t, put(kernel.ConfigPath(root, release), []byte(config), 0o644))
		require.NoError(t, put(filepath.Join(root, "usr/lib/modules", release, "modules.dep"), []byte(modules), 0o644))
		require.NoError(t, put(filepath.Join(root, "usr/lib/modules", release, "modules.builtin"), []byte(builtin), 0o644))
		return checkK3sKernel(root, release)
	}
	require.NoError(t, check(config, modules, ""))

	disabled := strings.NewReplacer("CONFIG_MEMCG=m", "# CONFIG_MEMCG is not set", "CONFIG_VETH=m", "CONFIG_VETH=n").Replace(config)
	require.ErrorContains(t, check(disabled, modules, ""), "lacks the options [MEMCG VETH]")

	withoutVXLAN := strings.Replace(modules, "kernel/vxlan.ko:\n", "", 1)
	require.ErrorContains(t, check(config, withoutVXLAN, ""), "the kernel has no module vxlan, which k3s needs")
	require.NoError(t, check(config, withoutVXLAN, "kernel/vxlan.ko\n"))

	staged := t.TempDir()
	require.NoError(t, installKernelConfig(root, staged))
	require.FileExists(t, filepath.Join(staged, "boot/config-"+release))
}
