package metadata

import (
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
)

func cluster() config.Cluster {
	return config.Cluster{
		Nodes: []config.Member{
			{Name: "n1", Address: netip.MustParseAddr("10.0.0.1")}, {Name: "n2", Address: netip.MustParseAddr("10.0.0.2")},
		},
		Floating: []netip.Prefix{netip.MustParsePrefix("10.0.0.9/24"), netip.MustParsePrefix("fd00::9/64")},
		Networks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24"), netip.MustParsePrefix("fd00::/64")},
		Password: "everybody", AdminPassword: "antlerd", ChunkserverSecret: "between-servers",
		Storage: config.Storage{Durability: config.DurabilitySafe},
	}
}

func TestOnlyAntlerdMountsWithTheAdminFlag(t *testing.T) {
	for line := range strings.Lines(Exports(cluster())) {
		admin := strings.Contains(line, "admin,")

		require.Equal(t, admin, strings.Contains(line, "password=antlerd"), line)
		require.Equal(t, !admin, strings.Contains(line, "password=everybody"), line)
		require.NotContains(t, line, "fd00", "MooseFS supports only IPv4")
	}
}

// A session resumes after a failover only if the exports are identical, and nodes receive a new configuration one at a
// time.
func TestExportsIgnoreMembershipChanges(t *testing.T) {
	more := cluster()
	more.Nodes[0].Address = netip.MustParseAddr("10.0.0.7")
	more.Nodes = append(more.Nodes, config.Member{Name: "n3", Address: netip.MustParseAddr("10.0.0.3")})

	require.Equal(t, Exports(cluster()), Exports(more))
}

func TestExportsAreTheSameOnEveryNode(t *testing.T) {
	n1 := &config.Config{Cluster: cluster(), Node: config.Node{Name: "n1"}}
	n2 := &config.Config{Cluster: cluster(), Node: config.Node{Name: "n2"}}

	require.Equal(t, masterSpec(n1, 1).Files["mfs/mfsexports.cfg"], masterSpec(n2, 5).Files["mfs/mfsexports.cfg"])
}

func TestSaveModeFollowsDurability(t *testing.T) {
	safe := cluster()
	require.Contains(t, masterSettings(safe, DataPath), "CHANGELOG_SAVE_MODE = 2\n")

	lossy := cluster()
	lossy.Storage.Durability = config.DurabilityLoseSecondsOnPowerCut
	require.Contains(t, masterSettings(lossy, DataPath), "CHANGELOG_SAVE_MODE = 0\n")
}

func TestMasterCanReadChunkserverCount(t *testing.T) {
	spec, dir := masterSpec(&config.Config{Cluster: cluster()}, 1), filepath.Dir(constants.ChunkserverCountPath)

	require.Contains(t, spec.Files["mfs/mfsmaster.cfg"].Content, "ANTLER_CHUNKSERVER_COUNT_FILE = "+constants.ChunkserverCountPath+"\n")
	require.Contains(t, spec.Mounts, resources.ContainerMount{Source: dir, Destination: dir, ReadOnly: true})
}

func TestMasterCanWriteOnlyDataPath(t *testing.T) {
	spec := masterSpec(&config.Config{Cluster: cluster()}, 1)

	// Below this mount, mfs owns only the data path.
	require.Equal(t, resources.ContainerMount{Source: constants.MetadataParent, Destination: constants.MetadataParent, Slave: true}, spec.Mounts[0])

	// mfsmaster leaves the standby's directory before it can dump anything, and never looks for metadata there.
	for _, other := range spec.Mounts[1:] {
		require.True(t, other.ReadOnly || other.Source == constants.StandbyDir, other)
	}

	require.True(t, strings.HasPrefix(DataPath, constants.MetadataPath+"/"))
	require.NotContains(t, strings.Join(spec.Args, " "), "antlerd")
}
