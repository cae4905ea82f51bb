package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
	"antler/services/mfs/files"
)

func (a *app) metadataCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "metadata",
		Short: "List, back up, restore and import metadata",
		Long: `Find metadata outside the replicas, back it up to another machine, and restore the cluster
from such a copy when all replicas are lost. "import" moves an existing MooseFS to Antler.

A restore is the last resort: an up-to-date replica is always better than a copy. Check
"antlerctl status" first, and bring back whatever it reports as missing.`,
		Example: `  antlerctl metadata sources                    # list the copies and their versions
  antlerctl metadata backup /backup/$(date +%F)
  antlerctl metadata restore n3/metalogger      # dry run: show what would be lost`,
	}
	cmd.AddCommand(a.metadataSources(), a.metadataBackup(), a.metadataRestore(), a.metadataImport())

	return cmd
}

func (a *app) metadataSources() *cobra.Command {
	return &cobra.Command{
		Use:   "sources",
		Short: "List all copies of the metadata and their versions",
		Long: `List every source of metadata on every node: replicas, metaloggers, and the metadata that
earlier restores saved.

VERSION counts the changes since the file system was created. BEHIND is the number of
changes that the source lacks, compared with the version that the quorum records every
few seconds. NOTE shows further details and any problem.

A replica can be read only while it is mounted, that is, on a node whose master is active
or has failed to start.`,
		Example: "  antlerctl metadata sources\n  antlerctl metadata sources -o json",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			reply, err := call(cmd.Context(), a, antlerv1.NewMetadataServiceClient, antlerv1.MetadataServiceClient.ListSources, &antlerv1.ListSourcesRequest{})
			if err != nil {
				return err
			}

			return a.show(reply, func(w io.Writer) error { return showSources(w, reply) })
		},
	}
}

func showSources(w io.Writer, reply *antlerv1.ListSourcesResponse) error {
	rows := [][]string{{"SOURCE", "VERSION", "LAST CHANGE", "BEHIND", "NOTE"}}

	for _, s := range reply.GetSources() {
		row := []string{s.GetName(), "", "", "", s.GetNote()}

		if s.GetProblem() != "" {
			row[4] = "PROBLEM: " + s.GetProblem()
		}

		if s.GetVersion() > 0 {
			row[1] = fmt.Sprint(s.GetVersion())
		}

		if s.GetVersion() > 0 || s.GetCurrent() {
			row[3] = fmt.Sprint(s.GetLostChanges())
		}

		if s.Time != nil {
			row[2] = s.GetTime().AsTime().UTC().Format(time.RFC3339)
		}

		rows = append(rows, row)
	}

	err := table(w, rows)
	if err != nil {
		return err
	}

	for _, node := range reply.GetSilent() {
		fmt.Fprintf(w, "\n%s did not respond and may hold newer metadata\n", node)
	}

	_, err = fmt.Fprintf(w, "\nhighest version recorded by the quorum: %d\n", reply.GetServedVersion())

	return err
}

func (a *app) metadataBackup() *cobra.Command {
	request := &antlerv1.FetchRequest{}

	cmd := &cobra.Command{
		Use:   "backup DIR",
		Short: "Back up the metadata to a new local directory",
		Long: `Make the active master save its metadata, copy it to the new directory DIR on this machine,
and check that the copy is complete. Service is not interrupted. With --source, copy that
source instead, whether or not a master is active.

DIR receives the files that mfsmaster loads: metadata.mfs.back, and changelogs with the
later changes. They contain the name of every file in the file system, so keep them private.`,
		Example: "  antlerctl metadata backup /backup/$(date +%F)\n  antlerctl metadata backup /tmp/kept --source n3/metalogger",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			return a.backup(cmd.Context(), argv[0], request)
		},
	}
	cmd.Flags().StringVar(&request.Source, "source", "", "back up this `SOURCE` instead; antlerctl metadata sources lists them")

	return cmd
}

func (a *app) backup(ctx context.Context, dir string, request *antlerv1.FetchRequest) error {
	_, err := os.Lstat(dir)
	if !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("back up to %s: it already exists: specify a new directory", dir)
	}

	// Do not create a missing parent: it may be a mount point. If it exists, only the operator can know whether the
	// right file system is mounted on it.
	parent := filepath.Dir(dir)
	if info, err := os.Stat(parent); err != nil || !info.IsDir() {
		return fmt.Errorf("back up to %s: directory %s does not exist: create it, or mount its file system", dir, parent)
	}

	ctx, cancel := a.withTimeout(ctx, 0)
	defer cancel()

	conn, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer closeConn(conn)

	stream, err := antlerv1.NewMetadataServiceClient(conn).Fetch(ctx, request)
	if err != nil {
		return err
	}

	defer a.startWaitNotices("still copying")()

	source, err := receive(dir, stream)
	if err != nil {
		return err
	}

	// The master may have rotated its changelog during the copy, so a retry can succeed. A source that was requested
	// by name is kept even if it has a problem.
	if source.Problem != "" && request.GetSource() == "" {
		return errors.Join(fmt.Errorf("back up to %s: %s: retry the backup", dir, source.Problem), os.RemoveAll(dir))
	}

	reply := &antlerv1.MetadataSource{Path: dir, Version: source.Version, MetadataId: source.ID, Problem: source.Problem}

	return a.show(reply, func(w io.Writer) error {
		if source.Problem != "" {
			fmt.Fprintf(w, "%s\n", source.Problem)
		}

		_, err := fmt.Fprintf(w, "%s holds metadata %016X up to version %d\n", dir, source.ID, source.Version)

		return err
	})
}

// receive writes the streamed files to dir. If that fails, it removes dir.
func receive(dir string, stream antlerv1.MetadataService_FetchClient) (source files.Source, err error) {
	// Receive the first message before creating dir: the node may refuse the request.
	reply, err := stream.Recv()
	if err != nil {
		return source, err
	}

	stage, err := files.NewStage(dir)
	if err != nil {
		return source, err
	}

	for err == nil {
		err = stage.Add(reply.GetFile(), reply.GetData())
		if err == nil {
			reply, err = stream.Recv()
		}
	}

	source, closeErr := stage.Close()

	if errors.Is(err, io.EOF) {
		err = closeErr
	}

	if err != nil {
		return source, errors.Join(err, os.RemoveAll(dir))
	}

	return source, nil
}

const restoreHelp = `Restore the cluster from a metadata source, when no usable replica is left.

Without --lose-after (or its alias, --discard-after-version) this is a dry run. It only
copies the source to the target node and inspects it there. Then it shows what would be
lost, and the command that performs the restore.

With that flag, the restore runs these steps:
  1. mfsmaster loads the copy in isolation, which takes minutes with millions of files.
     If loading fails, nothing is changed.
  2. The quorum records your decision.
  3. The target node creates a file system if its replica is blank, and never otherwise.
     It saves any existing metadata, and starts the master from the copy.
  4. The other replicas follow the target; with drbd, only a blank one does.

The restore is refused while a node is active or may become active.

To restore a lost cluster's metadata into a new cluster, set metadata.awaitRestore in the
cluster file before the new cluster first starts.

The cluster records your name (from your certificate) and the reason.`

func (a *app) metadataRestore() *cobra.Command {
	request := &antlerv1.RestoreRequest{}

	cmd := &cobra.Command{
		Use:     "restore SOURCE [--lose-after VERSION --reason WHY]",
		Short:   "Restore the cluster from a metadata source (loses later changes)",
		Long:    restoreHelp,
		Example: "  antlerctl metadata restore n3/metalogger      # dry run: show what would be lost\n  antlerctl metadata restore n3/metalogger --lose-after 81234 --reason \"both disks died\"",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request.Source = argv[0]

			return a.restore(cmd.Context(), request)
		},
	}
	cmd.Flags().StringVar(&request.Target, "target", "", "metadata node that becomes active (default: one with a running replica)")
	cmd.Flags().Uint64Var(&request.LoseAfter, "lose-after", 0, "confirm the loss of all changes after this metadata `VERSION`, as shown by the dry run")
	addFlagAlias(cmd, "lose-after", "discard-after-version", "same as --lose-after `VERSION`")
	cmd.Flags().StringVar(&request.Reason, "reason", "", "reason for the decision, which the cluster records")

	return cmd
}

// restoreTimeout allows mfsmaster to load the metadata twice, for at most 15 minutes each time.
const restoreTimeout = 30*time.Minute + failoverTimeout

func (a *app) restore(ctx context.Context, request *antlerv1.RestoreRequest) error {
	ctx, cancel := a.withTimeout(ctx, restoreTimeout)
	defer cancel()

	conn, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer closeConn(conn)

	stream, err := antlerv1.NewMetadataServiceClient(conn).Restore(ctx, request)
	if err != nil {
		return err
	}

	defer a.startWaitNotices("still restoring")()

	started, err := a.followRestore(stream.Recv)

	return restoreError(err, request, started)
}

// restoreError explains a timeout, except in a dry run, which starts nothing that could continue.
func restoreError(err error, request *antlerv1.RestoreRequest, started bool) error {
	if err == nil || request.GetLoseAfter() == 0 {
		return err
	}

	return explainTimeout(err, "the restore", started)
}

// followRestore prints the plan or the progress, and reports whether the restore has started.
func (a *app) followRestore(next func() (*antlerv1.RestoreResponse, error)) (started bool, err error) {
	for {
		reply, err := next()
		if errors.Is(err, io.EOF) {
			return started, errors.New("the node closed the stream before the restore finished: check `antlerctl status`")
		}

		if err != nil {
			return started, err
		}

		if plan := reply.GetPlan(); plan != nil {
			return started, a.show(plan, func(w io.Writer) error { return showPlan(w, plan) })
		}

		started = started || reply.GetProgress().GetWaiting() == ""

		err = a.showItem(reply.GetProgress(), func(w io.Writer) error { return showProgress(w, reply.GetProgress()) })
		if err != nil || reply.GetProgress().GetDone() {
			return started, err
		}
	}
}

func showPlan(w io.Writer, plan *antlerv1.RestorePlan) error {
	source := plan.GetSource()

	served := fmt.Sprintf("the cluster reached version %d", plan.GetServedVersion())
	if plan.GetServedVersion() == 0 {
		served = "this cluster has no metadata yet"
	}

	fmt.Fprintf(w, "%s reaches version %d; %s. %s would become the active node.\n", source.GetName(), source.GetVersion(), served, plan.GetTarget())

	for _, part := range []struct {
		title string
		lines []string
	}{{"Permanently lost", plan.GetGivenUp()}, {"Check these sources first", plan.GetBetter()}} {
		if len(part.lines) > 0 {
			fmt.Fprintf(w, "\n%s:\n  - %s\n", part.title, strings.Join(part.lines, "\n  - "))
		}
	}

	_, err := fmt.Fprintf(w, "\nNothing was changed. To proceed:\n  antlerctl metadata restore %s --target %s --lose-after %d --reason \"...\"\n",
		source.GetName(), plan.GetTarget(), source.GetVersion())

	return err
}
