package csidriver

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func requireCode(t *testing.T, want codes.Code, err error, what ...any) {
	t.Helper()
	require.Equal(t, want, status.Code(err), append([]any{fmt.Sprint(err)}, what...)...)
}

// dataDir returns a volume's data directory in the fake MooseFS.
func (fx *fixture) dataDir(t *testing.T, handle string) string {
	t.Helper()

	h, err := ParseHandle(handle)
	require.NoError(t, err)

	return filepath.Join(fx.root, volumeRoot(h.Name))
}

func TestCreateVolumeIsIdempotentUnderConcurrency(t *testing.T) {
	fx := newFixture(t)

	var (
		group   sync.WaitGroup
		mu      sync.Mutex
		handles = map[string]bool{}
	)

	for range 8 {
		group.Go(func() {
			created, err := fx.controller.CreateVolume(t.Context(), &csi.CreateVolumeRequest{
				Name: "pvc-1", VolumeCapabilities: []*csi.VolumeCapability{capability(rwo)},
			})
			if err != nil {
				t.Error(err)
			}

			mu.Lock()
			defer mu.Unlock()

			handles[created.GetVolume().GetVolumeId()] = true
		})
	}

	group.Wait()
	require.Len(t, handles, 1)

	_, err := fx.controller.CreateVolume(t.Context(), &csi.CreateVolumeRequest{
		Name: "pvc-1", VolumeCapabilities: []*csi.VolumeCapability{capability(rwo)},
		CapacityRange: &csi.CapacityRange{RequiredBytes: 5 << 30},
	})
	requireCode(t, codes.AlreadyExists, err)
}

func TestCreateVolumeAppliesParameters(t *testing.T) {
	fx := newFixture(t)

	handle := fx.create(t, "pvc-1", map[string]string{
		"copies": "3", "trashTime": "36h", "archiveTime": "30d", "inodeLimit": "100", "nameTemplate": "${pvc.namespace}-${pvc.name}-${pv.name}",
		paramNamespace: "shop", paramClaim: "db", paramPV: "pvc-1",
	})
	h, err := ParseHandle(handle)
	require.NoError(t, err)
	require.Equal(t, "shop-db-pvc-1", h.Name)

	v, err := fx.store.Get(t.Context(), h.Name)
	require.NoError(t, err)
	require.Equal(t, "3CP", v.StorageClass)
	require.Equal(t, 36*time.Hour, v.TrashTime)
	require.EqualValues(t, 100, v.InodeLimit)

	_, err = fx.controller.DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: handle})
	require.NoError(t, err)
	_, err = fx.controller.DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: handle})
	require.NoError(t, err, "idempotent")

	archived, err := fx.store.ListArchived(t.Context())
	require.NoError(t, err)
	require.Len(t, archived, 1)
	require.Equal(t, 30*24*time.Hour, archived[0].Expires.Sub(archived[0].Deleted))

	_, err = fx.store.Undelete(t.Context(), h.Name, "")
	require.NoError(t, err, "a deleted volume can be restored")
}

// All invalid parameters are reported together, so that a single event on the claim lists them.
func TestCreateVolumeReportsAllInvalidParameters(t *testing.T) {
	fx := newFixture(t)

	_, err := fx.controller.CreateVolume(t.Context(), &csi.CreateVolumeRequest{
		Name: "pvc-1", VolumeCapabilities: []*csi.VolumeCapability{capability(rwx)},
		Parameters: map[string]string{"copies": "12", "trashTime": "-1h", "size": "1", "nameTemplate": "${pvc.name}"},
	})
	requireCode(t, codes.InvalidArgument, err)

	for _, text := range []string{
		`parameters.copies: "12" is not a number of copies in 1..9`, "parameters.trashTime", "parameters.size: unknown parameter",
		"parameters.nameTemplate", "two claims could get the same volume",
	} {
		require.ErrorContains(t, err, text)
	}

	for _, bad := range []map[string]string{
		{"archiveTime": "0s"}, {"archiveTime": "99999d"}, {"trashTime": "d"}, {"moosefsStorageClass": "--help"},
		{"copies": "2", "moosefsStorageClass": "2CP"}, {"moosefsStorageClass": "nosuch"},
		{"inodeLimit": "0"}, {"inodeLimit": "-1"}, {"inodeLimit": "1k"}, {"inodeLimit": "4294967296"},
	} {
		_, err := fx.controller.CreateVolume(t.Context(), &csi.CreateVolumeRequest{
			Name: "pvc-1", VolumeCapabilities: []*csi.VolumeCapability{capability(rwx)}, Parameters: bad,
		})
		requireCode(t, codes.InvalidArgument, err, bad)
	}
}

func TestExpandVolumeRejectsShrinking(t *testing.T) {
	fx := newFixture(t)
	handle := fx.create(t, "pvc-1", nil)

	expand := func(r *csi.CapacityRange) (int64, error) {
		response, err := fx.controller.ControllerExpandVolume(t.Context(), &csi.ControllerExpandVolumeRequest{VolumeId: handle, CapacityRange: r})
		require.False(t, response.GetNodeExpansionRequired())

		return response.GetCapacityBytes(), err
	}

	size, err := expand(&csi.CapacityRange{RequiredBytes: 3 << 30})
	require.NoError(t, err)
	require.EqualValues(t, 3<<30, size)

	size, err = expand(&csi.CapacityRange{RequiredBytes: 2 << 30})
	require.NoError(t, err, "the volume is already large enough")
	require.EqualValues(t, 3<<30, size)

	_, err = expand(&csi.CapacityRange{LimitBytes: 1 << 30})
	requireCode(t, codes.OutOfRange, err)
}

func TestSnapshotRestoreClone(t *testing.T) {
	fx := newFixture(t)
	handle := fx.create(t, "pvc-1", nil)
	require.NoError(t, os.WriteFile(filepath.Join(fx.dataDir(t, handle), "f"), []byte("one"), 0o644))

	taken, err := fx.controller.CreateSnapshot(t.Context(), &csi.CreateSnapshotRequest{Name: "snapshot-1", SourceVolumeId: handle})
	require.NoError(t, err)
	require.True(t, taken.GetSnapshot().GetReadyToUse())
	require.NoError(t, os.WriteFile(filepath.Join(fx.dataDir(t, handle), "f"), []byte("two"), 0o644))

	for name, c := range map[string]struct {
		source *csi.VolumeContentSource
		want   string
	}{
		"restored": {&csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{
			Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: taken.GetSnapshot().GetSnapshotId()},
		}}, "one"},
		"cloned": {&csi.VolumeContentSource{Type: &csi.VolumeContentSource_Volume{
			Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: handle},
		}}, "two"},
	} {
		created, err := fx.controller.CreateVolume(t.Context(), &csi.CreateVolumeRequest{
			Name: name, VolumeCapabilities: []*csi.VolumeCapability{capability(rwx)}, VolumeContentSource: c.source,
		})
		require.NoError(t, err)
		require.EqualValues(t, 1<<30, created.GetVolume().GetCapacityBytes(), "a copy has the size of its source")

		content, err := os.ReadFile(filepath.Join(fx.dataDir(t, created.GetVolume().GetVolumeId()), "f"))
		require.NoError(t, err)
		require.Equal(t, c.want, string(content))

		_, err = fx.controller.CreateVolume(t.Context(), &csi.CreateVolumeRequest{
			Name: name + "-small", VolumeCapabilities: []*csi.VolumeCapability{capability(rwx)}, VolumeContentSource: c.source,
			CapacityRange: &csi.CapacityRange{RequiredBytes: 1 << 20, LimitBytes: 1 << 20},
		})
		requireCode(t, codes.OutOfRange, err)
	}
}

// A node without a lease creates, modifies and deletes nothing. It returns Unavailable, so that the caller retries and
// reaches the active node.
func TestControllerServerRequiresLease(t *testing.T) {
	fx := newFixture(t)
	handle := fx.create(t, "pvc-1", nil)
	fx.leaseErr = errors.New("the node holds no lease")

	for name, err := range fx.callEachControllerRPC(t, handle) {
		requireCode(t, codes.Unavailable, err, name)
	}

	fx.leaseErr = nil

	all, err := fx.store.List(t.Context())
	require.NoError(t, err)
	require.Len(t, all, 1)
	require.Empty(t, all[0].Attachments)
}

// callEachControllerRPC calls every controller RPC that takes a handle.
func (fx *fixture) callEachControllerRPC(t *testing.T, handle string) map[string]error {
	t.Helper()

	var (
		ctx = t.Context()
		c   = fx.controller
		out = map[string]error{}
		one = []*csi.VolumeCapability{capability(rwo)}
	)

	create := func(s *csi.VolumeContentSource) (err error) {
		_, err = c.CreateVolume(ctx, &csi.CreateVolumeRequest{Name: "of-source", VolumeCapabilities: one, VolumeContentSource: s})

		return err
	}
	out["clone"] = create(&csi.VolumeContentSource{Type: &csi.VolumeContentSource_Volume{
		Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: handle},
	}})
	out["restore"] = create(&csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{
		Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: handle},
	}})
	_, out["snapshot"] = c.CreateSnapshot(ctx, &csi.CreateSnapshotRequest{Name: "s", SourceVolumeId: handle})
	_, out["getSnapshot"] = c.GetSnapshot(ctx, &csi.GetSnapshotRequest{SnapshotId: handle})
	_, out["deleteSnapshot"] = c.DeleteSnapshot(ctx, &csi.DeleteSnapshotRequest{SnapshotId: handle})
	_, out["expand"] = c.ControllerExpandVolume(ctx, &csi.ControllerExpandVolumeRequest{VolumeId: handle, CapacityRange: &csi.CapacityRange{RequiredBytes: 2 << 30}})
	_, out["modify"] = c.ControllerModifyVolume(ctx, &csi.ControllerModifyVolumeRequest{VolumeId: handle, MutableParameters: map[string]string{"trashTime": "1h"}})
	_, out["publish"] = c.ControllerPublishVolume(ctx, &csi.ControllerPublishVolumeRequest{VolumeId: handle, NodeId: "n1", VolumeCapability: one[0]})
	_, out["unpublish"] = c.ControllerUnpublishVolume(ctx, &csi.ControllerUnpublishVolumeRequest{VolumeId: handle, NodeId: "n1"})
	_, out["validate"] = c.ValidateVolumeCapabilities(ctx, &csi.ValidateVolumeCapabilitiesRequest{VolumeId: handle, VolumeCapabilities: one})
	_, out["get"] = c.ControllerGetVolume(ctx, &csi.ControllerGetVolumeRequest{VolumeId: handle})
	_, out["health"] = c.ControllerGetVolumeHealth(ctx, &csi.ControllerGetVolumeHealthRequest{VolumeId: handle})
	_, out["delete"] = c.DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: handle})

	return out
}

func TestListVolumesPaginates(t *testing.T) {
	fx := newFixture(t)

	for i := range 5 {
		fx.create(t, fmt.Sprintf("pvc-%d", i), nil)
	}

	first, err := fx.controller.ListVolumes(t.Context(), &csi.ListVolumesRequest{MaxEntries: 2})
	require.NoError(t, err)
	require.Len(t, first.GetEntries(), 2)

	// Deleting the last entry of a page must not skip any other entry.
	_, err = fx.controller.DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: first.GetEntries()[1].GetVolume().GetVolumeId()})
	require.NoError(t, err)

	rest, err := fx.controller.ListVolumes(t.Context(), &csi.ListVolumesRequest{StartingToken: first.GetNextToken()})
	require.NoError(t, err)
	require.Len(t, rest.GetEntries(), 3)
	require.True(t, strings.HasPrefix(rest.GetEntries()[0].GetVolume().GetVolumeId(), "pvc-2:"))

	_, err = fx.controller.ListVolumes(t.Context(), &csi.ListVolumesRequest{StartingToken: "7"})
	requireCode(t, codes.Aborted, err)
}

// The provisioner looks a volume up by the name that it requested, even if a template changed that name.
func TestFindVolumeHandleUsesRequestedName(t *testing.T) {
	fx := newFixture(t)
	plain := fx.create(t, "pvc-1", nil)
	named := fx.create(t, "pvc-2", map[string]string{"nameTemplate": "shop-${pv.name}", paramPV: "pvc-2"})

	for name, want := range map[string]string{"pvc-1": plain, "pvc-2": named, "shop-pvc-2": "", "pvc-3": ""} {
		handle, err := fx.controller.FindVolumeHandle(t.Context(), name)
		require.NoError(t, err)
		require.Equal(t, want, handle, name)
	}
}
