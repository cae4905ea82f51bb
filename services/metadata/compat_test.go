package metadata

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
	"antler/api/config"
	"antler/services/containers"
)

// A changed digest makes the next antlerd restart the process. Never update digests.txt to make this test pass. The
// released mfsmaster is replaced on purpose: it needs preloaded libraries that no longer exist.
func TestReleasedContainerDigests(t *testing.T) {
	released := compat.List(t, "digests.txt")

	for _, durability := range []config.Durability{config.DurabilitySafe, config.DurabilityLoseSecondsOnPowerCut} {
		cfg := &config.Config{Cluster: config.Cluster{
			Floating: []netip.Prefix{netip.MustParsePrefix("10.5.0.250/24"), netip.MustParsePrefix("fd00:5::250/64")},
			Networks: []netip.Prefix{netip.MustParsePrefix("10.5.0.0/24"), netip.MustParsePrefix("fd00:5::/64")},
			Storage:  config.Storage{Copies: 2, TrashTime: 86400, Durability: durability},
			Password: "test-client-password", AdminPassword: "test-admin-password", ChunkserverSecret: "test-chunkserver-secret",
		}}

		// The restore container differs only by these libraries.
		libraries := "LD_PRELOAD=/usr/lib/antler/tables.so:/usr/lib/antler/headstart.so:/usr/lib/antler/lease.so"
		if durability == config.DurabilitySafe {
			libraries += ":/usr/lib/antler/groupcommit.so"
		}

		rebuild := rebuildSpec(cfg, StagePath, 1)
		rebuild.Env = append(rebuild.Env, libraries)

		require.NotContains(t, released, Container+" "+string(durability)+" "+containers.Digest(masterSpec(cfg, 1)))
		require.Contains(t, released, rebuildContainer+" "+string(durability)+" "+containers.Digest(rebuild))
	}
}

// The marker is in the last block of a replica whose mkfs was interrupted.
func TestReleasedFormattingMarkerIsUnchanged(t *testing.T) {
	compat.Equal(t, "formatting-marker", []byte(formattingMark))
	require.Equal(t, 4096, markBlock)
}
