package command

import (
	"context"
	"io"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
)

func (a *app) volumeUndelete() *cobra.Command {
	request := &antlerv1.VolumeServiceUndeleteRequest{}

	cmd := &cobra.Command{
		Use:   "undelete NAME",
		Short: "Restore a deleted volume",
		Long: `Restore a deleted volume under its old name. If several have that name, the most recently
deleted one is restored. "antlerctl volume list --archived" lists them all, with their
expiry times and the IDs for --archive-id.`,
		Example: "  antlerctl volume undelete photos\n  antlerctl volume list --archived\n  antlerctl volume undelete photos --archive-id ARCHIVE-ID",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request.Name = argv[0]

			reply, err := a.undeleteVolume(cmd.Context(), request)
			if err != nil {
				return err
			}

			return a.show(reply, func(w io.Writer) error { return showVolumes(w, reply.GetVolume()) })
		},
	}
	cmd.Flags().StringVar(&request.ArchiveId, "archive-id", "", "archive ID, from antlerctl volume list --archived (default: the most recently deleted)")

	return cmd
}

// undeleteVolume retries across a failover. If the interrupted attempt succeeded, the next finds the archive entry gone
// or the name taken. Only the volume's ID distinguishes that from an expired entry or another volume.
func (a *app) undeleteVolume(ctx context.Context, request *antlerv1.VolumeServiceUndeleteRequest) (reply *antlerv1.VolumeServiceUndeleteResponse, err error) {
	id, err := a.archivedVolumeID(ctx, request)
	if err != nil && status.Code(err) != codes.ResourceExhausted { // an archive too large to list must not block an undelete
		return nil, err
	}

	err = a.acrossFailover(ctx, func(ctx context.Context, repeated bool) (err error) {
		reply, err = call(ctx, a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.Undelete, request)
		if code := status.Code(err); !repeated || code != codes.NotFound && code != codes.AlreadyExists {
			return err
		}

		live, getErr := call(ctx, a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.Get, &antlerv1.VolumeServiceGetRequest{Name: request.GetName()})
		if status.Code(getErr) == codes.NotFound || getErr == nil && live.GetVolume().GetId() != id {
			return err
		}

		reply = &antlerv1.VolumeServiceUndeleteResponse{Volume: live.GetVolume()}

		return getErr
	})

	return reply, err
}

// archivedVolumeID returns the ID of the volume that the request selects, or "" if the archive has none.
func (a *app) archivedVolumeID(ctx context.Context, request *antlerv1.VolumeServiceUndeleteRequest) (string, error) {
	list, err := retryCall(ctx, a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.ListArchived, &antlerv1.VolumeServiceListArchivedRequest{})

	// The most recently deleted volume comes first.
	for _, entry := range list.GetArchived() {
		if entry.GetVolume().GetName() == request.GetName() && (request.GetArchiveId() == "" || request.GetArchiveId() == entry.GetArchiveId()) {
			return entry.GetVolume().GetId(), nil
		}
	}

	return "", err
}
