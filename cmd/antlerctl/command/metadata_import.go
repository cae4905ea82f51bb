package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
	"antler/api/client"
	"antler/api/reasons"
	"antler/services/mfs/files"
)

const importHelp = `Give a new cluster the file system of a stopped MooseFS 3 or 4 installation, or of an
earlier Antler cluster with either engine. No chunks are copied.

DIR, on this machine, is a copy of the stopped master's data directory (/var/lib/mfs), or
comes from "antlerctl metadata backup". It is only read, and a node keeps a copy.

The cluster needs metadata.awaitRestore from its first start, and all old chunk disks in
its configuration: those from outside Antler with "import: true".

mfsmaster first loads the metadata in isolation, and it is compared with the chunk files of
every node. The command shows the result as a plan. On a terminal it then asks. Elsewhere,
and with -o json or yaml, it is a dry run; pass the plan's ID to --confirm. A plan with stale
metadata or missing chunks also needs --accept-loss.

Once the cluster has recorded the decision, with your name and reason, the import continues
without this command. Repeat the command with --confirm to wait for its end.`

func (a *app) metadataImport() *cobra.Command {
	request := &antlerv1.ImportRequest{}

	cmd := &cobra.Command{
		Use:   "import [DIR] [--confirm ID --reason WHY]",
		Short: "Import an existing MooseFS installation into a new cluster",
		Long:  importHelp,
		Example: `  antlerctl metadata import ./mfs      # checks, shows the plan, and asks
  antlerctl metadata import ./mfs --confirm ID --reason "move to Antler"
  antlerctl metadata import --source n1/replica`,
		Args: args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			if (len(argv) == 0) == (request.GetSource() == "") {
				return usageError{errors.New("specify either DIR, the directory with the metadata, or --source")}
			}

			if len(argv) == 1 {
				// A cluster that has a file system may have it from this very request, which it then resumes.
				err := a.upload(cmd.Context(), argv[0], request)
				if err != nil && (request.GetConfirm() == "" || !client.HasReason(err, string(reasons.HasFileSystem))) {
					return err
				}
			}

			return a.importMetadata(cmd.Context(), request)
		},
	}
	cmd.Flags().StringVar(&request.Source, "source", "", "import this `SOURCE` instead of DIR; antlerctl metadata sources lists them")
	cmd.Flags().StringVar(&request.Confirm, "confirm", "", "carry out the plan with this `ID`, as shown by the dry run")
	cmd.Flags().BoolVar(&request.AcceptLoss, "accept-loss", false, "accept the permanent losses that the plan lists")
	cmd.Flags().StringVar(&request.Reason, "reason", "", "reason for the decision, which the cluster records")

	return cmd
}

// upload sends the metadata in dir to a node, and makes it the request's source.
func (a *app) upload(ctx context.Context, dir string, request *antlerv1.ImportRequest) error {
	defer a.startWaitNotices("still uploading")()

	source, err := files.ReadWhole(dir)
	if err != nil {
		return fmt.Errorf("read the metadata in %s: %w: specify a complete copy of the stopped master's data directory", dir, err)
	}

	ctx, cancel := a.withTimeout(ctx, 0)
	defer cancel()

	conn, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer closeConn(conn)

	stream, err := antlerv1.NewImportServiceClient(conn).Upload(ctx)
	if err != nil {
		return err
	}

	// If the node ends the call, Send returns io.EOF and CloseAndRecv the cause.
	err = source.Fetch(func(file string, chunk []byte) error {
		return stream.Send(&antlerv1.UploadRequest{File: file, Data: chunk})
	})
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("upload %s: %w", dir, err)
	}

	reply, err := stream.CloseAndRecv()
	request.Source, request.Unclean = reply.GetSource(), source.Unclean()

	return err
}

func (a *app) importMetadata(ctx context.Context, request *antlerv1.ImportRequest) error {
	plan, err := a.callImport(ctx, request)
	if err != nil || plan == nil {
		return err
	}

	if err = a.show(plan, func(w io.Writer) error { return showImportPlan(w, plan) }); err != nil || a.output != formatTable {
		return err
	}

	flags, loses := "--confirm "+plan.GetId()+` --reason "..."`, len(plan.GetLosses()) > 0
	if loses {
		flags += " --accept-loss"
	}

	if a.Terminal == nil || loses && !request.GetAcceptLoss() {
		_, err = fmt.Fprintf(a.Out, "\nNothing was imported. To proceed, repeat the command with:\n  %s\n", flags)

		return err
	}

	answer, err := a.ask(ctx, "\nType \"import\" to proceed: ")
	if err != nil {
		return err
	}

	if answer != "import" {
		return errors.New("the import was not confirmed; nothing was imported")
	}

	a.note("if this is interrupted, repeat the command with %s", flags)
	request.Confirm, request.Reason = plan.GetId(), cmp.Or(request.GetReason(), "confirmed at the prompt")

	return a.importMetadata(ctx, request)
}

// callImport prints the progress, and returns the plan of a dry run. It has no default timeout, because the time grows
// with the number of chunks.
func (a *app) callImport(ctx context.Context, request *antlerv1.ImportRequest) (*antlerv1.ImportPlan, error) {
	ctx, cancel := a.withTimeout(ctx, 0)
	defer cancel()

	conn, err := a.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer closeConn(conn)

	stream, err := antlerv1.NewImportServiceClient(conn).Import(ctx, request)
	if err != nil {
		return nil, err
	}

	defer a.startWaitNotices("still working")()

	for {
		reply, err := stream.Recv()
		progress := reply.GetProgress()

		switch {
		case errors.Is(err, io.EOF):
			return nil, errors.New("the node closed the stream before the import finished: repeat the command")
		case err != nil, reply.GetPlan() != nil:
			return reply.GetPlan(), err
		case request.GetConfirm() == "" && a.output != formatTable:
			continue // the plan is the only document
		}

		err = a.showItem(progress, func(w io.Writer) error { return showProgress(w, progress) })
		if err != nil || progress.GetDone() {
			return nil, err
		}
	}
}

func showImportPlan(w io.Writer, plan *antlerv1.ImportPlan) error {
	fmt.Fprintf(w, "\nFile system %016X, version %d, from %s: %d of %d chunks found.\n\n",
		plan.GetMetadataId(), plan.GetVersion(), plan.GetSource(), plan.GetChunks()-plan.GetMissingChunks(), plan.GetChunks())

	rows := [][]string{{"NODE", "STORE", "CURRENT", "OBSOLETE", "NEWER"}}
	for _, s := range plan.GetStores() {
		rows = append(rows, []string{s.GetNode(), s.GetStore(), fmt.Sprint(s.GetCurrent()), fmt.Sprint(s.GetObsolete()), fmt.Sprint(s.GetNewer())})
	}

	if err := table(w, rows); err != nil {
		return err
	}

	if losses := plan.GetLosses(); len(losses) > 0 {
		fmt.Fprintf(w, "\nDATA WOULD BE LOST:\n  - %s\n", strings.Join(losses, "\n  - "))
	}

	_, err := fmt.Fprintf(w, `
The import would:
  - make %s the active node, with this metadata in the format of MooseFS 4
  - give the chunk files to Antler's user, and let MooseFS delete the obsolete ones
  - apply storage.copies and storage.trashTime to the root directory
`, plan.GetTarget())

	return err
}
