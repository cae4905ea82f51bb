package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
	"antler/api/reasons"
)

func (a *app) volumeTrash() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "trash",
		Short: "List, restore and purge deleted files",
		Long: `A deleted file stays in the trash for its volume's trash time. It takes disk space, but counts
against no quota. The trash keeps only regular files that are not empty, when their last
hard link is deleted. It does not keep overwritten or truncated data.

A PATH is a file or directory within the volume, without wildcards; / is all of it.`,
		Example: `  antlerctl volume trash list photos
  antlerctl volume trash restore photos 2029/beach.jpg
  antlerctl volume trash purge db
  antlerctl volume modify db --trash-time 0s     # keep no deleted files from now on`,
	}
	cmd.AddCommand(a.trashList(), a.trashRestore(), a.trashPurge())

	return cmd
}

func (a *app) trashList() *cobra.Command {
	var (
		request antlerv1.ListTrashRequest
		flags   trashFlags
	)

	cmd := &cobra.Command{
		Use:     "list VOLUME [PATH...]",
		Aliases: []string{"ls"},
		Short:   "List deleted files, newest first",
		Example: "  antlerctl volume trash list photos\n  antlerctl volume trash list photos 2029 --since 2h\n  antlerctl volume trash list --all",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, argv []string) (err error) {
			if request.Selection, err = flags.selection(cmd, argv, a.Now()); err != nil {
				return err
			}

			reply, err := retryCall(cmd.Context(), a, antlerv1.NewTrashServiceClient, antlerv1.TrashServiceClient.ListTrash, &request)
			if err != nil {
				return err
			}

			defer a.note("%d shown; %s in all", len(reply.GetFiles()), formatFileCount(reply.GetTotal()))

			return a.showSentence(reply, "%s", trashTable(reply.GetFiles()))
		},
	}
	flags.addWithAllTo(cmd)
	cmd.Flags().Uint32Var(&request.Limit, "limit", 100, "number of files to show, at most 3000")

	return cmd
}

func (a *app) trashRestore() *cobra.Command {
	var (
		request antlerv1.RestoreTrashRequest
		flags   trashFlags
	)

	cmd := &cobra.Command{
		Use:   "restore VOLUME [PATH...]",
		Short: "Restore deleted files",
		Long: `Restore files to their old paths. Of several files with one path, the most recently deleted
is restored; --id selects another. The files count against the quota again. Missing
directories are created with mode 0750, for the owner of their first file.

An existing file is never replaced: the deleted one is skipped, and --to restores it
elsewhere. The command fails if it restores nothing. After an interruption, run it again.`,
		Example: `  antlerctl volume trash restore photos 2029/beach.jpg
  antlerctl volume trash restore photos / --since 1h      # everything deleted in the last hour
  antlerctl volume trash restore photos --id 4711 --to recovered`,
		Args: args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) (err error) {
			if len(argv) == 1 && len(flags.ids) == 0 {
				return usageErrorf(cmd, "give a PATH or --id; the path / restores all files")
			}

			if request.Selection, err = flags.selection(cmd, argv, a.Now()); err != nil {
				return err
			}

			return a.restoreTrash(cmd.Context(), &request)
		},
	}
	flags.addTo(cmd)
	cmd.Flags().StringVar(&request.To, "to", "", "restore below this `DIRECTORY` of the volume")

	return cmd
}

func (a *app) restoreTrash(ctx context.Context, request *antlerv1.RestoreTrashRequest) error {
	var (
		reply   *antlerv1.RestoreTrashResponse
		resumed bool
	)

	err := a.acrossFailover(ctx, func(ctx context.Context, repeated bool) (err error) {
		resumed = repeated
		reply, err = trashStream(ctx, a, antlerv1.TrashServiceClient.RestoreTrash, request, func(r *antlerv1.RestoreTrashResponse) {
			a.note("restored %d of %d files", r.GetRestored().GetFiles(), r.GetTotal().GetFiles())
		})

		return err
	})
	if err != nil {
		return err
	}

	text := "restored " + formatFileCount(reply.GetRestored())
	if resumed {
		text += " after the interruption"
	}

	if skipped := reply.GetSkipped(); skipped.GetFiles() > 0 {
		text += fmt.Sprintf("; skipped %s whose path is taken (--to restores elsewhere): %q", formatFileCount(skipped), reply.GetSkippedPaths())
	}

	switch {
	case resumed || reply.GetRestored().GetFiles() > 0:
		return a.showSentence(reply, "%s", text)
	case reply.GetTotal().GetFiles() > 0:
		return reasonError{errors.New(text), codes.AlreadyExists, string(reasons.VolumeState)}
	default:
		return reasonError{
			fmt.Errorf("no deleted file of this volume matches: run \"antlerctl volume trash list %s\"", request.GetSelection().GetVolume()),
			codes.NotFound, string(reasons.VolumeState),
		}
	}
}

func (a *app) trashPurge() *cobra.Command {
	var (
		flags         trashFlags
		yes, truncate bool
	)

	cmd := &cobra.Command{
		Use:   "purge VOLUME [PATH...] [--yes]",
		Short: "Permanently remove deleted files now",
		Long: `Remove files from the trash before they expire. MooseFS frees their disk space in the
background, unless a snapshot or clone shares it. That takes a minute or two, and longer for
many files.

A file keeps its space while it is open, and for about 15 minutes after its last use.
--truncate frees that space too, but a program that still has a deleted file open, such as
a database's temporary file, then loses its content. It cannot be applied afterwards to files
that were purged without it.` + volumeLossHelp,
		Example: "  antlerctl volume trash purge db\n  antlerctl volume trash purge --all --until 6h --yes     # all that was deleted over 6 hours ago",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, argv []string) error {
			selection, err := flags.selection(cmd, argv, a.Now())
			if err != nil {
				return err
			}

			return a.purgeTrash(cmd.Context(), &antlerv1.PurgeTrashRequest{Selection: selection, Truncate: truncate}, yes)
		},
	}
	flags.addWithAllTo(cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm the loss of the files")
	cmd.Flags().BoolVar(&truncate, "truncate", false, "also free the space of recently used files; empties those that a program still has open")

	return cmd
}

func (a *app) purgeTrash(ctx context.Context, request *antlerv1.PurgeTrashRequest, yes bool) error {
	var reply *antlerv1.PurgeTrashResponse

	attempt := func(ctx context.Context) (err error) {
		reply, err = trashStream(ctx, a, antlerv1.TrashServiceClient.PurgeTrash, request, func(r *antlerv1.PurgeTrashResponse) {
			a.note("purged %d of %d files", r.GetPurged().GetFiles(), r.GetTotal().GetFiles())
		})

		return err
	}

	err := a.acrossFailover(ctx, func(ctx context.Context, _ bool) error { return attempt(ctx) })
	if err != nil {
		return err
	}

	plan := reply
	if len(plan.GetLatest()) == 0 {
		return a.showSentence(plan, "nothing to purge")
	}

	// Spare the files that are deleted while the operator decides.
	request.Selection.Until = plan.GetLatest()[0].GetDeleted()
	loss := fmt.Sprintf("This permanently destroys: %s. The most recently deleted:\n%s", formatFileCount(plan.GetTotal()), trashTable(plan.GetLatest()))

	if request.GetTruncate() {
		loss += "\nA program that still has one of these files open loses its content."
	} else {
		loss += "\nWithout --truncate, a file keeps its space for about 15 minutes after its last use."
	}

	if request.Confirm, err = a.confirmVolumeLoss(ctx, plan, loss, yes); !request.GetConfirm() {
		return err
	}

	if err := a.removeAcrossFailover(ctx, attempt); err != nil {
		return err
	}

	// The last attempt does not count what an interrupted one removed.
	plan.Purged, plan.Done = plan.GetTotal(), true

	return a.showSentence(plan, "purged %s", formatFileCount(plan.GetPurged()))
}

// trashStream returns the last message of a stream. It passes earlier ones to progress, every waitNoticeInterval.
func trashStream[Request, Reply any](ctx context.Context, a *app,
	method func(antlerv1.TrashServiceClient, context.Context, Request, ...grpc.CallOption) (grpc.ServerStreamingClient[Reply], error),
	request Request, progress func(*Reply),
) (*Reply, error) {
	conn, err := a.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer closeConn(conn)

	replies, err := method(antlerv1.NewTrashServiceClient(conn), ctx, request)
	if err != nil {
		return nil, err
	}

	stop := a.startWaitNotices("reading the trash")
	last, err := replies.Recv()

	stop()

	for shown := a.Now(); err == nil; {
		var next *Reply

		if next, err = replies.Recv(); errors.Is(err, io.EOF) {
			return last, nil
		}

		if a.Now().Sub(shown) >= waitNoticeInterval {
			progress(last)

			shown = a.Now()
		}

		last = next
	}

	return nil, err
}

func trashTable(files []*antlerv1.TrashFile) string {
	rows := [][]string{{"ID", "SIZE", "DELETED", "EXPIRES", "PATH"}}

	for _, f := range files {
		// A volume's users choose the names, so control characters must not reach the terminal.
		path := f.GetPath()
		if quoted := strconv.Quote(path); quoted != `"`+path+`"` {
			path = quoted
		}

		rows = append(rows, []string{
			fmt.Sprint(f.GetId()), formatSize(f.GetSizeBytes()), f.GetDeleted().AsTime().Format(time.RFC3339), f.GetExpires().AsTime().Format(time.RFC3339), path,
		})
	}

	var out strings.Builder

	_ = table(&out, rows) // a Builder never fails

	return strings.TrimSuffix(out.String(), "\n")
}

func formatFileCount(c *antlerv1.FileCount) string {
	if c.GetFiles() == 1 {
		return formatSize(c.GetSizeBytes()) + " in 1 file"
	}

	return fmt.Sprintf("%s in %d files", formatSize(c.GetSizeBytes()), c.GetFiles())
}

// formatTrashSize returns the size of a volume's trash, or "" if it is unknown.
func formatTrashSize(v *antlerv1.Volume) string {
	if v.GetTrash() == nil {
		return ""
	}

	return formatSize(v.GetTrash().GetSizeBytes())
}

// retainedLine describes the data that counts against no quota.
func retainedLine(r *antlerv1.Retained) string {
	line := fmt.Sprintf("trash %s, archive %s, snapshots up to %s", formatFileCount(r.GetTrash()), formatSize(r.GetArchiveBytes()), formatSize(r.GetSnapshotBytes()))
	if r.GetPurgingBytes() > 0 {
		line += ", purging " + formatSize(r.GetPurgingBytes())
	}

	if r.GetHeldBytes() > 0 {
		line += ", held open " + formatSize(r.GetHeldBytes())
	}

	return line
}
