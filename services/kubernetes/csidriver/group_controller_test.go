package csidriver

import (
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
)

func TestGroupSnapshotLifecycle(t *testing.T) {
	fx := newFixture(t)
	groups := &GroupControllerServer{Server: fx.controller}
	volumes := []string{fx.create(t, "pvc-1", nil), fx.create(t, "pvc-2", nil)}

	request := &csi.CreateVolumeGroupSnapshotRequest{Name: "groupsnapshot-" + strings.Repeat("x", 100), SourceVolumeIds: volumes}

	created, err := groups.CreateVolumeGroupSnapshot(t.Context(), request)
	require.NoError(t, err)

	group := created.GetGroupSnapshot()
	require.True(t, group.GetReadyToUse())
	require.Len(t, group.GetSnapshots(), 2)

	var members []string

	for i, s := range group.GetSnapshots() {
		require.Equal(t, volumes[i], s.GetSourceVolumeId())
		require.Equal(t, group.GetGroupSnapshotId(), s.GetGroupSnapshotId())
		require.True(t, s.GetReadyToUse())

		members = append(members, s.GetSnapshotId())
	}

	again, err := groups.CreateVolumeGroupSnapshot(t.Context(), request)
	require.NoError(t, err)
	require.Equal(t, group.GetGroupSnapshotId(), again.GetGroupSnapshot().GetGroupSnapshotId())

	_, err = groups.CreateVolumeGroupSnapshot(t.Context(), &csi.CreateVolumeGroupSnapshotRequest{Name: request.GetName(), SourceVolumeIds: volumes[:1]})
	requireCode(t, codes.AlreadyExists, err)

	// A member snapshot can be restored, but can be deleted only with its group.
	_, err = fx.controller.CreateVolume(t.Context(), &csi.CreateVolumeRequest{
		Name: "restored", VolumeCapabilities: []*csi.VolumeCapability{capability(rwx)},
		VolumeContentSource: &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{
			Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: members[0]},
		}},
	})
	require.NoError(t, err)

	_, err = fx.controller.DeleteSnapshot(t.Context(), &csi.DeleteSnapshotRequest{SnapshotId: members[0]})
	requireCode(t, codes.FailedPrecondition, err)

	id := group.GetGroupSnapshotId()

	_, err = groups.DeleteVolumeGroupSnapshot(t.Context(), &csi.DeleteVolumeGroupSnapshotRequest{GroupSnapshotId: id, SnapshotIds: members[:1]})
	requireCode(t, codes.InvalidArgument, err)

	for range 2 {
		_, err = groups.DeleteVolumeGroupSnapshot(t.Context(), &csi.DeleteVolumeGroupSnapshotRequest{GroupSnapshotId: id, SnapshotIds: members})
		require.NoError(t, err)
	}

	_, err = groups.GetVolumeGroupSnapshot(t.Context(), &csi.GetVolumeGroupSnapshotRequest{GroupSnapshotId: id})
	requireCode(t, codes.NotFound, err)
}

// An ID that matches no group is NotFound, even if it looks like a path.
func TestGroupSnapshotNotFound(t *testing.T) {
	fx := newFixture(t)
	groups := &GroupControllerServer{Server: fx.controller}

	for _, input := range unsafeNames(fx.root) {
		for _, id := range []string{input, input + ":d5b2f6f2-5d1c-4f5e-8f0e-3a5d1f0e8c11"} {
			_, err := groups.GetVolumeGroupSnapshot(t.Context(), &csi.GetVolumeGroupSnapshotRequest{GroupSnapshotId: id})
			requireCode(t, codes.NotFound, err, id)

			_, err = groups.DeleteVolumeGroupSnapshot(t.Context(), &csi.DeleteVolumeGroupSnapshotRequest{GroupSnapshotId: id})
			require.NoError(t, err, id)

			_, err = groups.CreateVolumeGroupSnapshot(t.Context(), &csi.CreateVolumeGroupSnapshotRequest{Name: "g", SourceVolumeIds: []string{id}})
			requireCode(t, codes.NotFound, err, id)
		}
	}
}
