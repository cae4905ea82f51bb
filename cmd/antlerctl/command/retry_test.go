package command

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
)

func TestRemovalAcrossFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The last answer repeats forever.
		result := func(answers ...codes.Code) codes.Code {
			calls := 0

			return status.Code((&app{}).removeAcrossFailover(t.Context(), func(context.Context) error {
				calls++

				return status.Error(answers[min(calls, len(answers))-1], "")
			}))
		}

		require.Equal(t, codes.NotFound, result(codes.NotFound))
		require.Equal(t, codes.OK, result(codes.Unavailable, codes.Unavailable, codes.NotFound))
		require.Equal(t, codes.Unavailable, result(codes.Unavailable))
	})
}

// lostReply is a cluster that carries out one change, and fails over before it replies.
type lostReply struct {
	antlerv1.UnimplementedExportServiceServer
	antlerv1.UnimplementedVolumeServiceServer

	changed atomic.Bool
}

func (l *lostReply) change() error {
	if l.changed.Swap(true) {
		return status.Error(codes.NotFound, "it does not exist")
	}

	return status.Error(codes.Unavailable, "failover")
}

func (l *lostReply) DeleteExport(_ context.Context, r *antlerv1.DeleteExportRequest) (*antlerv1.DeleteExportResponse, error) {
	if r.GetConfirm() || r.GetName() != "tv" {
		return nil, l.change()
	}

	return &antlerv1.DeleteExportResponse{Export: &antlerv1.Export{Name: "tv"}}, nil
}

func (l *lostReply) Undelete(context.Context, *antlerv1.VolumeServiceUndeleteRequest) (*antlerv1.VolumeServiceUndeleteResponse, error) {
	return nil, l.change()
}

func (*lostReply) ListArchived(context.Context, *antlerv1.VolumeServiceListArchivedRequest) (*antlerv1.VolumeServiceListArchivedResponse, error) {
	return &antlerv1.VolumeServiceListArchivedResponse{Archived: []*antlerv1.ArchivedVolume{
		{ArchiveId: "expiring", Volume: &antlerv1.Volume{Name: "db", Id: "2"}},
		{ArchiveId: "restored", Volume: &antlerv1.Volume{Name: "db", Id: "1"}},
	}}, nil
}

func (*lostReply) Get(context.Context, *antlerv1.VolumeServiceGetRequest) (*antlerv1.VolumeServiceGetResponse, error) {
	return &antlerv1.VolumeServiceGetResponse{Volume: &antlerv1.Volume{Name: "db", Id: "1"}}, nil
}

func TestRetryRecognizesOnlyItsOwnChange(t *testing.T) {
	for line, want := range map[string]string{
		"export delete tv --yes -o json":           `"done": true`,
		"export delete typo --yes":                 "does not exist",
		"volume undelete db --archive-id restored": "\ndb ",
		"volume undelete db --archive-id expiring": "does not exist",
	} {
		t.Run(line, func(t *testing.T) {
			path := clusterServing(t, func(server *grpc.Server) {
				antlerv1.RegisterExportServiceServer(server, &lostReply{})
				antlerv1.RegisterVolumeServiceServer(server, &lostReply{})
			})

			_, out, errs := run(t, t.Context(), "", append(strings.Fields(line), "-c", path)...)
			require.Contains(t, out+errs, want)
		})
	}
}
