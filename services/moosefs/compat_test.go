package moosefs

import (
	"context"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"antler/api/compat"
	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
	"antler/services/containers"
)

const releasedVolumeID = "0b5f3a1c-6d2e-4c87-9f10-3e4a5b6c7d8e"

// releasedConfig is the configuration from which the released digests were computed. Do not change it.
func releasedConfig() *config.Config {
	return &config.Config{
		Cluster: config.Cluster{
			Name: "home", ID: "cluster-1",
			Nodes: []config.Member{{Name: "n1", Address: netip.MustParseAddr("10.5.0.1"), Roles: []config.Role{
				config.RoleMetadata, config.RoleChunkserver, config.RoleMetalogger, config.RoleClient,
			}}},
			Floating: []netip.Prefix{netip.MustParsePrefix("fd00:5::250/64"), netip.MustParsePrefix("10.5.0.250/24")},
			Storage:  config.Storage{Copies: 2, TrashTime: 86400, Durability: config.DurabilitySafe},
			Password: "test-client-password", AdminPassword: "test-admin-password", ChunkserverSecret: "test-chunkserver-secret",
		},
		Node: config.Node{Name: "n1"},
	}
}

// A changed digest makes the next antlerd restart the process. Never update the digests to make this test pass.
func TestReleasedStorageDigestsAreUnchanged(t *testing.T) {
	chunkserver, err := chunkserverSpec(releasedConfig(), []Store{
		{Index: 0, Device: "/dev/vdc", Path: "/var/lib/antler/chunks/0/chunks"}, {Index: 1, Path: "/srv/chunks"},
	})
	require.NoError(t, err)

	// The released chunkserver is replaced on purpose, because it needs this library, and does not measure its free
	// space. Nothing else may differ.
	require.Empty(t, chunkserver.Env)
	chunkserver.Env = []string{"LD_PRELOAD=/usr/lib/antler/tables.so"}

	disks := chunkserver.Files["mfs/mfshdd.cfg"]
	disks.Content = strings.ReplaceAll(disks.Content, " =-", " -")
	chunkserver.Files["mfs/mfshdd.cfg"] = disks

	metalogger, err := metaloggerSpec(releasedConfig(), "/var/lib/antler/metalogger")
	require.NoError(t, err)

	compat.Superset(t, "storage-digests.txt", []string{
		ChunkserverContainer + " " + containers.Digest(chunkserver),
		MetaloggerContainer + " " + containers.Digest(metalogger),
	})
}

// A restarted mfsmount breaks the pods that use it. Never update the digests to make this test pass.
func TestReleasedMountDigestsAreUnchanged(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	mount := resources.NewVolumeMountSpec(releasedVolumeID)
	*mount.TypedSpec() = resources.VolumeMountSpecSpec{Volume: "photos", Options: []string{"mfscachemode=DIRECT"}}

	st := state.WrapCore(namespaced.NewState(inmem.Build))
	require.NoError(t, st.Create(ctx, resources.NewNodeConfig(releasedConfig())))
	require.NoError(t, st.Create(ctx, mount))

	rt, err := runtime.NewRuntime(st, zap.NewNop())
	require.NoError(t, err)
	require.NoError(t, rt.RegisterController(&MountController{ClientPath: constants.MountPath, AdminPath: constants.AdminMountPath}))
	require.NoError(t, rt.RegisterController(&VolumeMountController{Dir: constants.VolumeMountDir}))

	done := make(chan error, 1)

	go func() { done <- rt.Run(ctx) }()

	var digests []string

	for _, name := range []string{ClientMountContainer, AdminMountContainer, VolumeMountContainer(releasedVolumeID)} {
		spec, err := safe.StateWatchFor[*resources.ContainerSpec](ctx, st, resources.NewContainerSpec(name).Metadata(),
			state.WithEventTypes(state.Created))
		require.NoError(t, err)

		digests = append(digests, name+" "+containers.Digest(*spec.TypedSpec()))
	}

	cancel()
	require.NoError(t, <-done)
	compat.Superset(t, "mount-digests.txt", digests)
}

func TestReleasedMountRecordRestores(t *testing.T) {
	want := resources.VolumeMountSpecSpec{Volume: "photos", Options: []string{"mfscachemode=DIRECT"}}

	writer := &VolumeMounts{Records: t.TempDir()}
	require.NoError(t, writer.writeRecord(releasedVolumeID, want))
	compat.EqualFile(t, "mounts/"+releasedVolumeID, filepath.Join(writer.Records, releasedVolumeID))

	reader := &VolumeMounts{State: state.WrapCore(namespaced.NewState(inmem.Build)), Records: compat.Path("mounts")}
	require.NoError(t, reader.Restore(t.Context()))

	got, err := safe.StateGetByID[*resources.VolumeMountSpec](t.Context(), reader.State, releasedVolumeID)
	require.NoError(t, err)
	require.Equal(t, want, *got.TypedSpec())
}

func TestReleasedChunkStoreIsRecognized(t *testing.T) {
	require.NoError(t, HostStores{Cluster: "cluster-1"}.checkOwner("/dev/vdc", compat.Path("chunkstore")))
	require.Error(t, HostStores{Cluster: "cluster-2"}.checkOwner("/dev/vdc", compat.Path("chunkstore")))
	require.Equal(t, "antler-chunks", chunkLabel)
	require.Equal(t, "/var/lib/antler/chunks/0.formatting", formattingFlag("/var/lib/antler/chunks/0"))
}
