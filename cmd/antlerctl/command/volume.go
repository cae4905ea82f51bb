package command

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	antlerv1 "antler/api/antler/v1"
)

const quotaHelp = `

The quota limits the sum of the lengths of the volume's files:
  - A file with several hard links counts once for each link.
  - A sparse file counts with its full length, including holes.
  - Additional copies, files in the trash and snapshots take disk space, but do not count.
  - A clone's files count in full, although they share data with the source.`

func (a *app) volumeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "volume",
		Aliases: []string{"volumes", "vol"},
		Short:   "Manage volumes",
		Long: `A volume is a MooseFS directory with a size quota, a number of copies of its data, and a
trash time during which deleted files can be recovered. Every node that mounts MooseFS
has the volumes under /var/lib/antler/mnt/volumes.` + quotaHelp,
		Example: `  antlerctl volume create photos --size 200GiB
  antlerctl volume list
  antlerctl volume expand photos --size 400GiB
  antlerctl volume snapshot create photos
  antlerctl volume trash list photos
  antlerctl volume delete photos                # recoverable for 7 days
  antlerctl volume undelete photos`,
	}
	cmd.AddCommand(a.volumeCreate(), a.volumeAdopt(), a.volumeGet(), a.volumeList(), a.volumeExpand(), a.volumeDelete(), a.volumeUndelete(), a.volumeRelease())
	cmd.AddCommand(a.volumeModify(), a.volumeClone(), a.volumeRestore(), a.volumePurge(), a.volumeSnapshot(), a.volumeSchedule(), a.volumeTrash())

	return cmd
}

func (a *app) volumeCreate() *cobra.Command {
	request := &antlerv1.VolumeServiceCreateRequest{}

	var (
		size  sizeFlag
		trash time.Duration
	)

	cmd := &cobra.Command{
		Use:   "create NAME --size SIZE",
		Short: "Create a volume",
		Long: `Create a volume. A write that would exceed its size fails with EDQUOT, and so does creating
more files and directories than --inodes allows.

Each copy is stored on a different chunkserver. If there are fewer chunkservers than copies,
or less free space than the size, the volume is still created, with a warning.

The command is idempotent: it succeeds if the volume exists with the same settings, and
fails if the settings differ.` + quotaHelp,
		Example: "  antlerctl volume create photos --size 200GiB\n  antlerctl volume create scratch --size 1TiB --copies 1 --trash-time 0s",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request.Name, request.SizeBytes = argv[0], uint64(size)

			if cmd.Flags().Changed("trash-time") {
				request.TrashTime = durationpb.New(trash)
			}

			reply, err := retryCall(cmd.Context(), a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.Create, request)
			if err != nil {
				return err
			}

			return a.showVolumeResponse(reply)
		},
	}
	cmd.Flags().Var(&size, "size", "size quota: "+sizeHelp)
	cmd.Flags().Uint64Var(&request.InodeLimit, "inodes", 0, "maximum number of files and directories (default: unlimited)")
	cmd.Flags().Uint32Var(&request.Copies, "copies", 0, "number of copies of the data, 1 to 9 (default: the cluster setting)")
	cmd.Flags().StringVar(&request.StorageClass, "storage-class", "", "MooseFS storage class, instead of --copies")
	cmd.Flags().DurationVar(&trash, "trash-time", 0, "how long deleted files stay recoverable (default: the cluster setting)")
	_ = cmd.MarkFlagRequired("size")

	return cmd
}

// volumeResponse is the response of a call that creates or changes a volume.
type volumeResponse interface {
	proto.Message
	GetVolume() *antlerv1.Volume
	GetWarnings() []string
}

// showVolumeResponse prints the volume. Warnings go to stderr for the table format; JSON and YAML include them.
func (a *app) showVolumeResponse(reply volumeResponse) error {
	for _, warning := range reply.GetWarnings() {
		a.note("WARNING: %s", warning)
	}

	return a.show(reply, func(w io.Writer) error { return showVolumes(w, reply.GetVolume()) })
}

func (a *app) volumeGet() *cobra.Command {
	return &cobra.Command{
		Use:     "get NAME",
		Short:   "Show one volume",
		Example: "  antlerctl volume get photos\n  antlerctl volume get photos -o json | jq -r .volume.path",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			reply, err := call(cmd.Context(), a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.Get,
				&antlerv1.VolumeServiceGetRequest{Name: argv[0]})
			if err != nil {
				return err
			}

			return a.show(reply, func(w io.Writer) error { return showVolumes(w, reply.GetVolume()) })
		},
	}
}

func (a *app) volumeList() *cobra.Command {
	var archived bool

	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List volumes",
		Long: `List the volumes. USED counts against the quota. TRASH is the trash time, and IN-TRASH the
size of the deleted files, or "-" if measuring it takes too long.`,
		Example: "  antlerctl volume list\n  antlerctl volume list --archived",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if archived {
				return a.listArchived(cmd)
			}

			reply, err := call(cmd.Context(), a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.List, &antlerv1.VolumeServiceListRequest{})
			if err != nil {
				return err
			}

			if retained := reply.GetRetained(); retained != nil {
				defer a.note("Outside the quotas: %s", retainedLine(retained))
			}

			return a.show(reply, func(w io.Writer) error { return showVolumes(w, reply.GetVolumes()...) })
		},
	}
	cmd.Flags().BoolVar(&archived, "archived", false, "list the deleted volumes that can be undeleted")

	return cmd
}

func (a *app) listArchived(cmd *cobra.Command) error {
	reply, err := call(cmd.Context(), a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.ListArchived, &antlerv1.VolumeServiceListArchivedRequest{})
	if err != nil {
		return err
	}

	return a.show(reply, func(w io.Writer) error { return showArchived(w, reply.GetArchived()...) })
}

func (a *app) volumeExpand() *cobra.Command {
	var size sizeFlag

	cmd := &cobra.Command{
		Use:   "expand NAME --size SIZE",
		Short: "Increase the size of a volume",
		Long: `Increase the size quota of a volume. A volume cannot shrink: create a smaller one and copy
the data.`,
		Example: "  antlerctl volume expand photos --size 400GiB      # the new size, not the increment",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			reply, err := retryCall(cmd.Context(), a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.Expand,
				&antlerv1.VolumeServiceExpandRequest{Name: argv[0], SizeBytes: uint64(size)})
			if err != nil {
				return err
			}

			return a.showVolumeResponse(reply)
		},
	}
	cmd.Flags().Var(&size, "size", "new size quota: "+sizeHelp)
	_ = cmd.MarkFlagRequired("size")

	return cmd
}

func (a *app) volumeDelete() *cobra.Command {
	var keep time.Duration

	cmd := &cobra.Command{
		Use:     "delete NAME",
		Aliases: []string{"rm"},
		Short:   "Delete a volume (recoverable for a limited time)",
		Long: `Move a volume with all its files to the archive, from which "antlerctl volume undelete"
can restore it. Its space is freed an hour or two after the retention period (--keep-for)
expires, or by "antlerctl volume purge". Its snapshots stay. A volume that is attached for
a pod, or has an export, is refused.

Repeating the command with a longer --keep-for extends the period; a shorter one is refused.`,
		Example: "  antlerctl volume delete photos\n  antlerctl volume delete photos --keep-for 720h",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request := &antlerv1.VolumeServiceDeleteRequest{Name: argv[0]}
			if cmd.Flags().Changed("keep-for") {
				request.KeepFor = durationpb.New(keep)
			}

			reply, err := retryCall(cmd.Context(), a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.Delete, request)
			if err != nil {
				return err
			}

			return a.show(reply, func(w io.Writer) error {
				_, err := fmt.Fprintf(w, "%s is deleted; until %s, `antlerctl volume undelete %s` restores it\n",
					argv[0], reply.GetArchived().GetExpires().AsTime().Format(time.RFC3339), argv[0])

				return err
			})
		},
	}
	cmd.Flags().DurationVar(&keep, "keep-for", 0, "retention period, during which the volume can be undeleted (default 168h)")

	return cmd
}

// checkListedVolume rejects a mistyped volume name. Snapshots outlive their volume, so a name with results is valid.
func (a *app) checkListedVolume(ctx context.Context, name string, results int) error {
	if name == "" || results > 0 {
		return nil
	}

	_, err := retryCall(ctx, a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.Get, &antlerv1.VolumeServiceGetRequest{Name: name})

	return err
}

func showVolumes(w io.Writer, volumes ...*antlerv1.Volume) error {
	rows := [][]string{{"NAME", "SIZE", "USED", "USE%", "INODES", "CLASS", "TRASH", "CREATED", "PATH", "IN-TRASH", "CLAIM"}}

	for _, v := range volumes {
		percent := "0%"
		if v.GetSizeBytes() > 0 {
			percent = fmt.Sprintf("%.0f%%", 100*float64(v.GetUsedBytes())/float64(v.GetSizeBytes()))
		}

		rows = append(rows, []string{
			v.GetName(), formatSize(v.GetSizeBytes()), formatSize(v.GetUsedBytes()), percent,
			formatInodes(v), v.GetStorageClass(), v.GetTrashTime().AsDuration().String(), v.GetCreated().AsTime().Format(time.DateOnly), v.GetPath(),
			formatTrashSize(v), formatClaim(v),
		})
	}

	return table(w, rows)
}

// formatClaim returns the volume's Kubernetes claim as namespace/name, or "" if it has none.
func formatClaim(v *antlerv1.Volume) string {
	if v.GetClaimName() == "" {
		return ""
	}

	return v.GetClaimNamespace() + "/" + v.GetClaimName()
}

// formatInodes returns the number of used inodes, followed by the limit if there is one.
func formatInodes(v *antlerv1.Volume) string {
	if v.GetInodeLimit() == 0 {
		return fmt.Sprint(v.GetUsedInodes())
	}

	return fmt.Sprintf("%d/%d", v.GetUsedInodes(), v.GetInodeLimit())
}

func showArchived(w io.Writer, archived ...*antlerv1.ArchivedVolume) error {
	rows := [][]string{{"NAME", "SIZE", "DELETED", "EXPIRES", "ARCHIVE-ID", "USED", "CLAIM"}}

	for _, one := range archived {
		rows = append(rows, []string{
			one.GetVolume().GetName(), formatSize(one.GetVolume().GetSizeBytes()),
			one.GetDeleted().AsTime().Format(time.RFC3339), one.GetExpires().AsTime().Format(time.RFC3339), one.GetArchiveId(),
			formatSize(one.GetVolume().GetUsedBytes()), formatClaim(one.GetVolume()),
		})
	}

	return table(w, rows)
}
