package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	antlerv1 "antler/api/antler/v1"
)

// givenDuration returns the value of a duration flag, or nil if the flag is absent.
func givenDuration(cmd *cobra.Command, flag string, value time.Duration) *durationpb.Duration {
	if !cmd.Flags().Changed(flag) {
		return nil
	}

	return durationpb.New(value)
}

// rejectZeroFlags rejects the values that the API would take for an absent flag, and ignore.
func rejectZeroFlags(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		if flag := cmd.Flag(name); flag.Changed && flag.Value.String() == flag.DefValue {
			return usageErrorf(cmd, "--%s cannot be 0 or empty", name)
		}
	}

	return nil
}

func (a *app) volumeModify() *cobra.Command {
	var (
		request antlerv1.VolumeServiceModifyRequest
		trash   time.Duration
		yes     bool
	)

	cmd := &cobra.Command{
		Use:     "modify NAME",
		Aliases: []string{"set"},
		Short:   "Change the copies, trash time or inode limit of a volume",
		Long: `Change the settings of a volume, which may be in use. They also apply to its existing files,
but not to its snapshots or to files that are already in the trash. MooseFS adds or removes
copies in the background. An inode limit can be changed, but not removed.

Fewer copies, and a change to or from a custom storage class, need a confirmation.` + volumeLossHelp,
		Example: "  antlerctl volume modify photos --copies 3\n  antlerctl volume modify db --trash-time 0s",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			if !slices.ContainsFunc([]string{"copies", "storage-class", "trash-time", "inodes"}, cmd.Flags().Changed) {
				return usageErrorf(cmd, "nothing to change: give --copies, --storage-class, --trash-time or --inodes")
			}

			if err := rejectZeroFlags(cmd, "copies", "storage-class", "inodes"); err != nil {
				return err
			}

			request.Name, request.TrashTime = argv[0], givenDuration(cmd, "trash-time", trash)

			return a.modifyVolume(cmd.Context(), &request, yes)
		},
	}
	cmd.Flags().Uint32Var(&request.Copies, "copies", 0, "number of copies of the data, 1 to 9")
	cmd.Flags().StringVar(&request.StorageClass, "storage-class", "", "MooseFS storage class, instead of --copies")
	cmd.Flags().DurationVar(&trash, "trash-time", 0, "how long deleted files stay recoverable, rounded up to hours; 0s disables the trash")
	cmd.Flags().Uint64Var(&request.InodeLimit, "inodes", 0, "maximum number of files and directories")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm the loss of copies")

	return cmd
}

func (a *app) modifyVolume(ctx context.Context, request *antlerv1.VolumeServiceModifyRequest, yes bool) error {
	reply, err := retryCall(ctx, a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.Modify, request)
	if err != nil {
		return err
	}

	if reply.GetDone() || request.GetConfirm() {
		return a.showVolumeResponse(reply)
	}

	loss := fmt.Sprintf("Volume %s (%s) changes from storage class %s to %s. MooseFS deletes any surplus copies.",
		request.GetName(), formatSize(reply.GetVolume().GetUsedBytes()), reply.GetVolume().GetStorageClass(),
		cmp.Or(request.GetStorageClass(), fmt.Sprint("--copies ", request.GetCopies())))
	if request.GetCopies() == 1 {
		loss += "\nWith one copy, a failed disk loses data, and a node that is down blocks access to it."
	}

	if request.Confirm, err = a.confirmVolumeLoss(ctx, reply, loss, yes); !request.GetConfirm() {
		return err
	}

	return a.modifyVolume(ctx, request, yes)
}

func (a *app) volumeClone() *cobra.Command {
	var (
		request antlerv1.VolumeServiceCloneRequest
		size    sizeFlag
		trash   time.Duration
	)

	cmd := &cobra.Command{
		Use:   "clone NAME --from-volume VOLUME | --from-snapshot SNAPSHOT",
		Short: "Create a volume from a snapshot or another volume",
		Long: `Create a volume with the content of a snapshot, or of a volume, which may be in use. Both
share their data until it changes, but the clone's files count in full against its quota.
The settings default to those of the source volume or, if that was deleted, the cluster's.

If the clone exists with the same source and settings, the command leaves it as it is. If
they differ, the command fails.`,
		Example: "  antlerctl volume clone db-test --from-volume db\n  antlerctl volume clone db-monday --from-snapshot monday --size 20GiB",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			if (request.GetFromVolume() == "") == (request.GetFromSnapshot() == "") {
				return usageErrorf(cmd, "give either --from-volume or --from-snapshot")
			}

			if err := rejectZeroFlags(cmd, "size", "copies", "storage-class", "inodes"); err != nil {
				return err
			}

			request.Name, request.SizeBytes, request.TrashTime = argv[0], uint64(size), givenDuration(cmd, "trash-time", trash)

			reply, err := retryCall(cmd.Context(), a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.Clone, &request)
			if err != nil {
				return err
			}

			return a.showVolumeResponse(reply)
		},
	}
	cmd.Flags().StringVar(&request.FromVolume, "from-volume", "", "volume to clone")
	cmd.Flags().StringVar(&request.FromSnapshot, "from-snapshot", "", "snapshot to clone")
	cmd.Flags().Var(&size, "size", "size quota, at least the source's: "+sizeHelp)
	cmd.Flags().Uint32Var(&request.Copies, "copies", 0, "number of copies of the data, 1 to 9")
	cmd.Flags().StringVar(&request.StorageClass, "storage-class", "", "MooseFS storage class, instead of --copies")
	cmd.Flags().DurationVar(&trash, "trash-time", 0, "how long deleted files stay recoverable")
	cmd.Flags().Uint64Var(&request.InodeLimit, "inodes", 0, "maximum number of files and directories")

	return cmd
}

func (a *app) volumePurge() *cobra.Command {
	var (
		id  string
		yes bool
	)

	cmd := &cobra.Command{
		Use:   "purge NAME [--yes]",
		Short: "Permanently remove a deleted volume now",
		Long: `Remove the deleted volumes of this name from the archive, to free their space before they
expire. A volume that is not deleted is never affected. The files are removed in the
background and bypass the trash; "antlerctl status" shows how much is left.` + volumeLossHelp,
		Example: "  antlerctl volume purge photos\n  antlerctl volume purge photos --archive-id ARCHIVE-ID --yes",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request := &antlerv1.VolumeServicePurgeRequest{Name: argv[0]}
			if cmd.Flags().Changed("archive-id") {
				request.ArchiveIds = []string{id}
			}

			return a.purgeVolume(cmd.Context(), request, yes)
		},
	}
	cmd.Flags().StringVar(&id, "archive-id", "", "archive ID, from antlerctl volume list --archived (default: all of this name)")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm the loss of the deleted volumes")

	return cmd
}

func (a *app) purgeVolume(ctx context.Context, request *antlerv1.VolumeServicePurgeRequest, yes bool) error {
	plan, err := retryCall(ctx, a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.Purge, request)
	if err != nil {
		return err
	}

	loss := []string{"This permanently destroys:"}
	request.ArchiveIds = nil

	for _, one := range plan.GetArchived() {
		request.ArchiveIds = append(request.ArchiveIds, one.GetArchiveId())
		loss = append(loss, fmt.Sprintf("  - %s: %s", one.GetArchiveId(), formatContent(one.GetVolume())))
	}

	if request.Confirm, err = a.confirmVolumeLoss(ctx, plan, strings.Join(loss, "\n"), yes); !request.GetConfirm() {
		return err
	}

	err = a.removeAcrossFailover(ctx, func(ctx context.Context) error {
		_, err := call(ctx, a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.Purge, request)

		return err
	})
	if err != nil {
		return err
	}

	plan.Done = true

	return a.showSentence(plan, "%[1]s is purged. Its snapshots and trash, if any, still hold data:\n  antlerctl volume snapshot list %[1]s\n  antlerctl volume trash list %[1]s",
		request.GetName())
}

// formatContent describes what a volume or snapshot holds.
func formatContent(of interface {
	GetUsedBytes() uint64
	GetUsedInodes() uint64
},
) string {
	return fmt.Sprintf("%s, files and directories: %d", formatSize(of.GetUsedBytes()), of.GetUsedInodes())
}
