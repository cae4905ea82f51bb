package command

import (
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	antlerv1 "antler/api/antler/v1"
)

func (a *app) volumeAdopt() *cobra.Command {
	request := &antlerv1.VolumeServiceAdoptRequest{}

	var (
		size  sizeFlag
		trash time.Duration
	)

	cmd := &cobra.Command{
		Use:   "adopt NAME --from PATH",
		Short: "Turn an existing MooseFS directory into a volume",
		Long: `Turn a directory elsewhere in the same MooseFS into a volume, for example one that another
provisioner created. The directory is moved, not copied, so first stop everything that
uses its old path. PATH starts at the MooseFS root, not at a node's root, and must not
contain ".." or symbolic links.

Owners and modes are preserved. Existing files keep their number of copies and their trash
time until you change them ("antlerctl volume modify").

An interruption loses nothing: run the command again.`,
		Example: "  antlerctl volume adopt photos --from /pvc-0815 --size 200GiB\n  antlerctl volume adopt photos --from /exports/shop-photos-pvc-0815",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request.Name, request.SizeBytes = argv[0], uint64(size)

			if cmd.Flags().Changed("trash-time") {
				request.TrashTime = durationpb.New(trash)
			}

			reply, err := retryCall(cmd.Context(), a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.Adopt, request)
			if err != nil {
				return err
			}

			return a.showVolumeResponse(reply)
		},
	}
	cmd.Flags().StringVar(&request.From, "from", "", "path of the directory, from the MooseFS root")
	cmd.Flags().Var(&size, "size", "size quota, at least the current usage: "+sizeHelp+" (default: the directory's quota)")
	cmd.Flags().Uint64Var(&request.InodeLimit, "inodes", 0, "maximum number of files and directories (default: the directory's quota, or unlimited)")
	cmd.Flags().Uint32Var(&request.Copies, "copies", 0, "number of copies of new data, 1 to 9 (default: the cluster setting)")
	cmd.Flags().StringVar(&request.StorageClass, "storage-class", "", "MooseFS storage class, instead of --copies")
	cmd.Flags().DurationVar(&trash, "trash-time", 0, "how long new files stay recoverable after deletion (default: the cluster setting)")
	_ = cmd.MarkFlagRequired("from")

	return cmd
}
