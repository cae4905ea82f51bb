package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs"
)

func TestSBOMListsThirdPartyComponents(t *testing.T) {
	set, err := parseLock(variants[""].lockText())
	require.NoError(t, err)
	text := func(k k3s) string {
		out, err := build{version: "v1", k3s: k}.thirdPartySBOM(set).Encode()
		require.NoError(t, err)
		return string(out)
	}
	for _, p := range set.packages {
		require.Contains(t, text(k3s{}), p.sha256, p.name)
	}
	require.Contains(t, text(k3s{}), moosefs.ArchiveSHA256)
	require.NotContains(t, text(k3s{}), "k3s")

	with := text(k3s{from: "/tmp/k3s", version: testK3s, sha256: hexSum(nil)})
	require.Contains(t, with, testK3s)
	require.Contains(t, with, hexSum(publicCAs()))
	require.NotContains(t, with, "/tmp/k3s", "the SBOM must not depend on the path of k3s")
}
