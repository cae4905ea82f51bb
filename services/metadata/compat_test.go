package metadata

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
	"antler/api/config"
	"antler/services/containers"
)

// A changed digest makes the next antlerd restart mfsmaster. Never update digests.txt to make this test pass.
func TestReleasedContainerDigestsAreUnchanged(t *testing.T) {
	var digests []string

	for _, durability := range []config.Durability{config.DurabilitySafe, config.DurabilityLoseSecondsOnPowerCut} {
		cfg := &config.Config{Cluster: config.Cluster{
			Floating: []netip.Prefix{netip.MustParsePrefix("10.5.0.250/24"), netip.MustParsePrefix("fd00:5::250/64")},
			Networks: []netip.Prefix{netip.MustParsePrefix("10.5.0.0/24"), netip.MustParsePrefix("fd00:5::/64")},
			Storage:  config.Storage{Copies: 2, TrashTime: 86400, Durability: durability},
			Password: "test-client-password", AdminPassword: "test-admin-password", ChunkserverSecret: "test-chunkserver-secret",
		}}

		digests = append(digests,
			Container+" "+string(durability)+" "+containers.Digest(masterSpec(cfg, 1)),
			rebuildContainer+" "+string(durability)+" "+containers.Digest(rebuildSpec(cfg, StagePath, 1)))
	}

	compat.Superset(t, "digests.txt", digests)
}

// The marker is in the last block of a replica whose mkfs was interrupted.
func TestReleasedFormattingMarkerIsUnchanged(t *testing.T) {
	compat.Equal(t, "formatting-marker", []byte(formattingMark))
	require.Equal(t, 4096, markBlock)
}
