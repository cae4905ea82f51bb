package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/api/config"
	"antler/api/config/gen"
)

const raftFile = `
name: home
floating: [192.168.1.10/24]
metadata: {replication: raft}
nodes:
  - {name: n1, address: 192.168.1.11, roles: [metadata, chunkserver, client], chunks: [{device: /dev/disk/by-id/usb-A}]}
  - {name: n2, address: 192.168.1.12, roles: [metadata, chunkserver, client], chunks: [{device: /dev/disk/by-id/usb-B}]}
  - {name: n3, address: 192.168.1.13, roles: [metadata, chunkserver, client], chunks: [{device: /dev/disk/by-id/usb-C}]}
`

// generateRaft generates the files of raftFile, in which the first occurrence of old is replaced.
func generateRaft(t *testing.T, old, replacement string) (*gen.Files, error) {
	t.Helper()
	require.Contains(t, raftFile, old)

	file, err := gen.ParseClusterFile([]byte(strings.Replace(raftFile, old, replacement, 1)))
	if err != nil {
		return nil, err
	}

	secrets, err := gen.NewSecrets(file.Name, now())
	require.NoError(t, err)

	return gen.Generate(file, secrets, now())
}

func TestRaftFileIsCompleteOnEveryPlatform(t *testing.T) {
	files, err := generateRaft(t, "", "")
	require.NoError(t, err)

	for _, node := range files.Nodes {
		raw, err := yaml.Marshal(node)
		require.NoError(t, err)

		loaded, err := config.Load(raw)
		require.NoError(t, err)
		require.NoError(t, loaded.ValidateForImage(raw, nil, now()))
		require.Equal(t, config.ReplicationRaft, loaded.Cluster.Replication())

		patches, err := gen.NewTalosPatches(node, gen.Talos113, gen.TalosDRBD9)
		require.NoError(t, err)
		require.NotContains(t, string(patches.Machine), "drbd")
	}
}

func TestEngineSpellings(t *testing.T) {
	for _, text := range []string{"RAFT", "Raft", `"raft "`, "' raft'", "“raft”"} {
		files, err := generateRaft(t, "raft", text)
		require.NoError(t, err, text)
		require.Equal(t, config.ReplicationRaft, files.Nodes[0].Cluster.Metadata.Replication, text)
	}
}

func TestRaftMistakesGiveOneProblem(t *testing.T) {
	const n1, chunks = "{name: n1,", "chunks: [{device: /dev/disk/by-id/usb-A}]"

	path := func(dir string) string { return n1 + " replica: {path: " + dir + "}," }

	for _, tc := range []struct{ old, replacement, want string }{
		{"raft", "rafts", `metadata.replication: "rafts" is unknown: did you mean "raft"?`},
		{"raft", "true", "use one of drbd, raft"},
		{"replication:", "engine:", `did you mean "replication"?`},
		{"metadata: {replication: raft}", "replication: raft", "it belongs in the section metadata"},
		{"[metadata,", "[witness,", "line 6: nodes[0].roles: n1 is a witness"},
		{"[metadata, ", "[", "2 nodes have the role metadata (n2, n3)"},
		{n1, n1 + " replica: {device: /dev/sdb},", "nodes[0].replica.device: is not used by raft replication"},
		{n1, path("meta"), "is not a clean absolute path"},
		{n1, path("/"), "is not a clean absolute path"},
		{n1, path("/dev/sdb"), "names a device"},
		{n1, path("/dev/shm/meta"), "is in memory"},
		{n1, path("/tmp/meta"), "is in memory"},
		{n1, path("/etc/meta"), "belongs to the system"},
		{n1, path("/var"), "is a system directory"},
		{n1, path("/var/lib/antler"), "is reserved for antlerd"},
		{n1, path("/var/lib/antler/mnt/meta"), "is reserved for antlerd"},
		{n1, path("/var/lib/antler/meta"), "is reserved for antlerd"},
		{n1, path("/srv/meta") + " debug: {consoleShell: true},", "is read-only on the appliance image"},
		{chunks, "chunks: [{path: /srv/a}], replica: {path: /srv/a/meta}", "overlaps the chunk store /srv/a"},
		{"raft}\nnodes:\n  - " + n1, "raft, backup: {every: 1h, keep: 1, directory: /srv/m/b}}\nnodes:\n  - " + path("/srv/m"), "overlaps the backup directory"},
	} {
		_, err := generateRaft(t, tc.old, tc.replacement)
		require.ErrorContains(t, err, tc.want, tc.replacement)
		require.NotContains(t, err.Error(), "\n", tc.replacement)
	}

	_, err := generateRaft(t, "metadata: {replication: raft}\n", "")
	require.ErrorContains(t, err, "or set metadata: {replication: raft}")
}

func TestRaftNeedsOneThreeOrFiveMetadataNodes(t *testing.T) {
	for count := range 8 {
		text := "nodes:\n  - {name: c, address: 192.168.1.20, roles: [chunkserver], chunks: [{device: /dev/sdb}]}\n"
		for i := range count {
			text += fmt.Sprintf("  - {name: m%d, address: 192.168.1.3%[1]d, roles: [metadata]}\n", i)
		}

		_, err := generateRaft(t, raftFile[strings.Index(raftFile, "nodes:"):], text)
		require.Equal(t, count == 1 || count == 3 || count == 5, err == nil, "%d nodes: %v", count, err)
	}
}

func TestRaftDefaultRoles(t *testing.T) {
	for nodes, want := range map[int]int{1: 1, 2: 1, 3: 3, 6: 3} {
		text := "nodes:\n"
		for i := range nodes {
			text += fmt.Sprintf("  - {name: m%d, address: 192.168.1.3%[1]d, chunks: [{device: /dev/sdb}]}\n", i)
		}

		files, err := generateRaft(t, raftFile[strings.Index(raftFile, "nodes:"):], text)
		require.NoError(t, err)
		require.Len(t, files.Nodes[0].Cluster.Voters(), want)
	}
}

func TestReplicaLocation(t *testing.T) {
	for replacement, want := range map[string]config.ReplicaLocation{
		"[{path: /srv/c}, {device: /dev/sdc}, {device: /dev/sdb}]": {Device: "/dev/sdc"},
		"[{path: /srv/c}]": {Path: "/var/lib/antler/metadata"},
		"[{device: /dev/sdb}], replica: {path: /srv//meta/}": {Path: "/srv/meta"},
	} {
		files, err := generateRaft(t, "[{device: /dev/disk/by-id/usb-A}]", replacement)
		require.NoError(t, err)
		require.Equal(t, want, files.Nodes[0].ReplicaLocation())
	}

	require.Zero(t, node(t).ReplicaLocation(), "drbd keeps the replica on a device")
}

func TestReplicaPathOnTalos(t *testing.T) {
	for dir, visible := range map[string]bool{"/var/lib/antler/metadata/a": true, "/var/mnt/meta": false} {
		files, err := generateRaft(t, "{name: n1,", "{name: n1, replica: {path: "+dir+"},")
		require.NoError(t, err)
		require.Equal(t, visible, files.CheckTalos(gen.TalosDRBD9) == nil, dir)
	}
}

func TestDRBDRejectsReplicaPath(t *testing.T) {
	cfg := node(t)
	cfg.Node.Replica.Path = "/srv/meta"
	require.ErrorContains(t, cfg.Validate(now()), "node.replica.path: is not used by drbd replication")
}

func TestDefaultEngineMayBeWrittenOut(t *testing.T) {
	cfg := node(t)
	next := *cfg

	next.Cluster.Metadata.Replication = config.ReplicationDRBD
	require.Equal(t, cfg.Cluster.Digest(), next.Cluster.Digest())
	require.False(t, cfg.NeedsReboot(&next))
	require.NoError(t, cfg.CheckIdentity(&next))

	next.Cluster.Metadata.Replication = config.ReplicationRaft
	require.NotEqual(t, cfg.Cluster.Digest(), next.Cluster.Digest())

	// A change of the CA can be forced, so it must not hide that of the engine.
	next.PKI.CA = "another"
	require.ErrorIs(t, cfg.CheckIdentity(&next), config.ErrOtherEngine)
}
