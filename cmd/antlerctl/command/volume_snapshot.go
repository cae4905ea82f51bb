package command

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
)

func (a *app) volumeSnapshot() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "snapshot",
		Aliases: []string{"snapshots"},
		Short:   "Take, list and delete snapshots",
		Long: `A snapshot is a crash-consistent copy of a volume. It shares the volume's data until that
changes, counts against no quota, and outlives the volume. It is on the same disks, so it
is not a backup.`,
		Example: `  antlerctl volume snapshot create db monday
  antlerctl volume snapshot list db
  antlerctl volume restore db --from-snapshot monday
  antlerctl volume clone db-monday --from-snapshot monday
  antlerctl volume schedule set db --every 1d --keep 7`,
	}
	cmd.AddCommand(a.snapshotCreate(), a.snapshotList(), a.snapshotDelete())

	return cmd
}

func (a *app) snapshotCreate() *cobra.Command {
	return &cobra.Command{
		Use:   "create VOLUME [NAME]",
		Short: "Take a snapshot",
		Long: `Take a snapshot of a volume, which may be in use. All clients of the cluster pause briefly.

NAME is unique in the cluster, and defaults to the volume's name and the time. If the volume
already has a snapshot of that name, the command keeps it, with a warning.`,
		Example: "  antlerctl volume snapshot create db\n  antlerctl volume snapshot create db before-upgrade",
		Args:    args(cobra.RangeArgs(1, 2)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request := &antlerv1.CreateSnapshotRequest{Volume: argv[0], Name: fmt.Sprintf("%.70s-%s", argv[0], a.Now().UTC().Format("20060102-150405.000"))}
			if len(argv) > 1 {
				request.Name = argv[1]
			}

			reply, err := retryCall(cmd.Context(), a, antlerv1.NewSnapshotServiceClient, antlerv1.SnapshotServiceClient.CreateSnapshot, request)
			if err != nil {
				return err
			}

			if reply.GetExisted() {
				a.note("WARNING: snapshot %s already exists and keeps its content; use another name for a new one", request.GetName())
			}

			return a.show(reply, func(w io.Writer) error { return showSnapshots(w, reply.GetSnapshot()) })
		},
	}
}

func (a *app) snapshotList() *cobra.Command {
	return &cobra.Command{
		Use:     "list [VOLUME]",
		Aliases: []string{"ls"},
		Short:   "List snapshots",
		Long:    "List the snapshots of one volume or of all. USED includes data that is shared with others.",
		Example: "  antlerctl volume snapshot list\n  antlerctl volume snapshot list db",
		Args:    args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request, all := &antlerv1.ListSnapshotsRequest{}, &antlerv1.ListSnapshotsResponse{}
			if len(argv) > 0 {
				request.Volume = argv[0]
			}

			for more := true; more; more = request.GetPageToken() != "" {
				page, err := retryCall(cmd.Context(), a, antlerv1.NewSnapshotServiceClient, antlerv1.SnapshotServiceClient.ListSnapshots, request)
				if err != nil {
					return err
				}

				all.Snapshots, request.PageToken = append(all.Snapshots, page.GetSnapshots()...), page.GetNextPageToken()
			}

			if err := a.checkListedVolume(cmd.Context(), request.GetVolume(), len(all.GetSnapshots())); err != nil {
				return err
			}

			return a.show(all, func(w io.Writer) error { return showSnapshots(w, all.GetSnapshots()...) })
		},
	}
}

func (a *app) snapshotDelete() *cobra.Command {
	var (
		request antlerv1.DeleteSnapshotRequest
		yes     bool
	)

	cmd := &cobra.Command{
		Use:     "delete NAME [--yes]",
		Aliases: []string{"rm"},
		Short:   "Permanently remove a snapshot",
		Long:    "Remove a snapshot, bypassing the trash. Its volume and its clones are not affected." + volumeLossHelp,
		Example: "  antlerctl volume snapshot delete monday",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request.Name = argv[0]

			return a.deleteSnapshot(cmd.Context(), &request, yes)
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm the loss of the snapshot")
	cmd.Flags().BoolVar(&request.Force, "force", false, "accept a snapshot that Kubernetes took")

	return cmd
}

func (a *app) deleteSnapshot(ctx context.Context, request *antlerv1.DeleteSnapshotRequest, yes bool) error {
	reply, err := retryCall(ctx, a, antlerv1.NewSnapshotServiceClient, antlerv1.SnapshotServiceClient.DeleteSnapshot, request)
	if err != nil {
		return err
	}

	if request.GetConfirm() {
		return a.showSentence(reply, "snapshot %s is deleted", request.GetName())
	}

	request.Id = reply.GetSnapshot().GetId()

	if request.Confirm, err = a.confirmVolumeLoss(ctx, reply, "This permanently destroys: "+describeSnapshot(reply.GetSnapshot()), yes); !request.GetConfirm() {
		return err
	}

	return a.deleteSnapshot(ctx, request, yes)
}

func (a *app) volumeRestore() *cobra.Command {
	var (
		request antlerv1.RestoreSnapshotRequest
		yes     bool
	)

	cmd := &cobra.Command{
		Use:   "restore VOLUME --from-snapshot SNAPSHOT [--yes]",
		Short: "Replace the content of a volume by one of its snapshots",
		Long: `Replace all files of a volume by those of a snapshot, in one atomic step. The volume keeps
its ID, settings and Kubernetes claim. Its former content is kept as a new snapshot, from
which you can undo the restore.

First stop everything that uses the volume. The command refuses a volume that is attached
for a pod or mounted by itself, but cannot see programs that use it through a mount of the
whole file system. What those write to their open files from then on is lost.` + volumeLossHelp,
		Example: "  antlerctl volume restore db --from-snapshot monday",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request.Volume = argv[0]

			return a.restoreVolume(cmd.Context(), &request, yes)
		},
	}
	cmd.Flags().StringVar(&request.Snapshot, "from-snapshot", "", "snapshot to restore")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that the content is replaced")
	_ = cmd.MarkFlagRequired("from-snapshot")

	return cmd
}

func (a *app) restoreVolume(ctx context.Context, request *antlerv1.RestoreSnapshotRequest, yes bool) error {
	reply, err := retryCall(ctx, a, antlerv1.NewSnapshotServiceClient, antlerv1.SnapshotServiceClient.RestoreSnapshot, request)
	if err != nil {
		return err
	}

	if request.GetConfirm() {
		return a.showSentence(reply, "%s is restored from %s; snapshot %s keeps its former content", request.GetVolume(), request.GetSnapshot(), reply.GetBackup())
	}

	request.Backup = reply.GetBackup()
	loss := fmt.Sprintf("The content of volume %s (%s) is replaced by\n%s.\nAll changes since then remain only in a new snapshot.",
		request.GetVolume(), formatContent(reply.GetVolume()), describeSnapshot(reply.GetSnapshot()))

	if request.Confirm, err = a.confirmVolumeLoss(ctx, reply, loss, yes); !request.GetConfirm() {
		return err
	}

	return a.restoreVolume(ctx, request, yes)
}

func describeSnapshot(s *antlerv1.VolumeSnapshot) string {
	return fmt.Sprintf("snapshot %s of volume %s, taken at %s (%s)", s.GetName(), s.GetVolume(), s.GetCreated().AsTime().Format(time.RFC3339), formatContent(s))
}

func showSnapshots(w io.Writer, snapshots ...*antlerv1.VolumeSnapshot) error {
	rows := [][]string{{"NAME", "VOLUME", "USED", "INODES", "CREATED", "ORIGIN"}}

	for _, s := range snapshots {
		rows = append(rows, []string{
			s.GetName(), s.GetVolume(), formatSize(s.GetUsedBytes()), fmt.Sprint(s.GetUsedInodes()), s.GetCreated().AsTime().Format(time.RFC3339), s.GetOrigin(),
		})
	}

	return table(w, rows)
}
