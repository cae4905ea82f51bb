package server

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/events"
	"antler/services/eventlog"
	"antler/services/host/blockdev"
)

// usedDisk is a device with someone's photos. Every node has an identical one.
type usedDisk struct{ wipes atomic.Int32 }

func (u *usedDisk) List(ctx context.Context) ([]blockdev.Disk, error) {
	disk, err := u.Describe(ctx, "/dev/test")

	return []blockdev.Disk{disk}, err
}

func (*usedDisk) Describe(_ context.Context, path string) (blockdev.Disk, error) {
	return blockdev.Disk{Path: path, Digest: "digest", Signatures: []blockdev.Signature{{Device: path, Type: "ext4", Label: "photos\x1b"}}}, nil
}

func (u *usedDisk) Wipe(ctx context.Context, path string, approve func(blockdev.Disk) error) error {
	disk, _ := u.Describe(ctx, path)

	err := approve(disk)
	if err == nil {
		u.wipes.Add(1)
	}

	return err
}

func TestWipeDisk(t *testing.T) {
	disk := &usedDisk{}
	c := newClusterWith(t, func(o *Options) { o.Disks = disk })
	admin := antlerv1.NewDiskServiceClient(c.dial("n1", c.files.Admin))
	onN2 := metadata.AppendToOutgoingContext(t.Context(), config.NodeMetadataKey, "n2")

	listed, err := admin.ListDisks(onN2, &antlerv1.ListDisksRequest{})
	require.NoError(t, err)
	require.Equal(t, "n2", listed.GetNode())
	require.Len(t, listed.GetDisks(), 1)

	plan, err := admin.WipeDisk(onN2, &antlerv1.WipeDiskRequest{Device: "/dev/test"})
	require.NoError(t, err)
	require.False(t, plan.GetDone())
	require.Equal(t, []string{`ext4 "photos\x1b" on /dev/test`}, plan.GetDestroyed())

	request := &antlerv1.WipeDiskRequest{Device: "/dev/test", Destroy: plan.GetContentId(), Reason: "second-hand"}

	_, err = antlerv1.NewDiskServiceClient(c.dial("n1", c.files.Reader)).WipeDisk(onN2, request)
	require.Equal(t, codes.PermissionDenied, status.Code(err))

	_, err = admin.WipeDisk(t.Context(), request)
	require.Equal(t, codes.FailedPrecondition, status.Code(err), "n2's ID is invalid on n1")

	_, err = admin.WipeDisk(onN2, &antlerv1.WipeDiskRequest{Device: "/dev/test", Destroy: plan.GetContentId()})
	require.Equal(t, codes.InvalidArgument, status.Code(err), "the reason is required")

	_, err = admin.WipeDisk(onN2, &antlerv1.WipeDiskRequest{Device: "/dev/../test"})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	require.Zero(t, disk.wipes.Load())

	reply, err := admin.WipeDisk(onN2, request)
	require.NoError(t, err)
	require.True(t, reply.GetDone())
	require.EqualValues(t, 1, disk.wipes.Load())

	var recorded []eventlog.Event

	require.NoError(t, c.node("n2").events.Watch(t.Context(), eventlog.Query{}, func(event eventlog.Event) error {
		recorded = append(recorded, event)

		return nil
	}))
	require.Len(t, recorded, 1)
	require.EqualValues(t, events.DiskWiped, recorded[0].Kind)
	require.Equal(t, `admin wiped /dev/test (destroyed: ext4 "photos\x1b" on /dev/test): second-hand`, recorded[0].Message)
}
