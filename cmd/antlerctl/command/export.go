package command

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
)

func (a *app) exportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "export",
		Aliases: []string{"exports"},
		Short:   "Let other machines mount a volume or directory",
		Long: `An export lets machines outside the cluster mount one volume or directory with MooseFS's
mfsmount. It has its own password and networks. Creating or deleting one disturbs no other mount.`,
		Example: "  antlerctl export create laptop --volume photos\n  antlerctl export list\n  antlerctl export delete laptop",
	}
	cmd.AddCommand(a.exportCreate(), a.exportList(), a.exportDelete())

	return cmd
}

func (a *app) exportCreate() *cobra.Command {
	request, passwordFile := &antlerv1.CreateExportRequest{}, ""

	cmd := &cobra.Command{
		Use:   "create NAME (--volume VOLUME | --path PATH)",
		Short: "Create an export, and show how to mount it",
		Long: `Create an export, and print its password and the commands that mount it. The password is
shown only once. Root on a client has root's rights within the export.

An export cannot be changed: create another, move the clients, and delete the first. With
--password-file the command is idempotent: it succeeds if the export exists with the same
settings, and fails if they differ.`,
		Example: "  antlerctl export create laptop --volume photos --network 192.168.1.57\n  antlerctl export create tv --path /media/films --read-only --network 192.168.2.0/24",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) (err error) {
			if (request.GetVolume() == "") == (request.GetPath() == "") {
				return usageErrorf(cmd, "specify either --volume or --path")
			}

			if cmd.Flags().Changed("network") && len(request.GetNetworks()) == 0 {
				return usageErrorf(cmd, "--network is empty")
			}

			request.Name, request.Password = argv[0], rand.Text()

			if cmd.Flags().Changed("password-file") {
				request.Password, err = readExportPassword(passwordFile)
				if err != nil {
					return err
				}
			}

			reply, err := retryCall(cmd.Context(), a, antlerv1.NewExportServiceClient, antlerv1.ExportServiceClient.CreateExport, request)
			if err != nil {
				return err
			}

			return a.show(reply, func(w io.Writer) error { return showNewExport(w, reply) })
		},
	}
	cmd.Flags().StringVar(&request.Volume, "volume", "", "`VOLUME` to export")
	cmd.Flags().StringVar(&request.Path, "path", "", "`PATH` of a directory outside /volumes to export, from the MooseFS root")
	cmd.Flags().BoolVar(&request.ReadOnly, "read-only", false, "forbid changes")
	cmd.Flags().StringSliceVar(&request.Networks, "network", nil, "IPv4 address or `NETWORK` that may mount; repeatable (default: the cluster's networks)")
	cmd.Flags().StringVar(&passwordFile, "password-file", "", "read the password from `FILE`: 12 to 64 letters, digits, '.', '_' and '-' (default: a random one)")

	return cmd
}

func readExportPassword(name string) (string, error) {
	text, err := config.ReadText(name)
	if err != nil {
		return "", fmt.Errorf("--password-file: %w", err)
	}

	password := strings.TrimSpace(text)

	switch {
	case password == "":
		return "", fmt.Errorf("--password-file: %s is empty", name)
	case strings.Contains(password, "\n"):
		return "", fmt.Errorf("--password-file: %s has several lines: it must contain only the password", name)
	case strings.ContainsFunc(password, func(r rune) bool { return !unicode.IsPrint(r) }):
		return "", fmt.Errorf("--password-file: %s contains an invisible character: type the password again", name)
	}

	return password, nil
}

func exportAccess(export *antlerv1.Export) string {
	if export.GetReadOnly() {
		return "read-only"
	}

	return "read-write"
}

func describeExport(export *antlerv1.Export) string {
	return fmt.Sprintf("Export %s gives %s %s access to %q.", export.GetName(), strings.Join(export.GetNetworks(), ", "), exportAccess(export), export.GetPath())
}

func showNewExport(w io.Writer, reply *antlerv1.CreateExportResponse) error {
	export := reply.GetExport()

	_, err := fmt.Fprintf(w, `%s
The password is shown only once. On the client, install moosefs-client and run as root:

  mkdir -p %s %s
  (umask 077; echo %s > %s)
  %s
`, describeExport(export), export.GetMountPoint(), path.Dir(export.GetPasswordFile()), reply.GetPassword(), export.GetPasswordFile(), export.GetMountCommand())

	return err
}

func (a *app) exportList() *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the exports and their clients",
		Example: "  antlerctl export list\n  antlerctl export list -o yaml     # with the mount commands",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			reply, err := retryCall(cmd.Context(), a, antlerv1.NewExportServiceClient, antlerv1.ExportServiceClient.ListExports, &antlerv1.ListExportsRequest{})
			if err != nil {
				return err
			}

			return a.show(reply, func(w io.Writer) error { return showExports(w, reply.GetExports()) })
		},
	}
}

func showExports(w io.Writer, exports []*antlerv1.Export) error {
	rows := [][]string{{"NAME", "PATH", "ACCESS", "NETWORKS", "CLIENTS"}}

	for _, export := range exports {
		var clients []string

		for _, client := range export.GetClients() {
			clients = append(clients, client.GetAddress())
		}

		directory := export.GetPath()
		if export.GetMissing() {
			directory += " (missing)"
		}

		rows = append(rows, []string{export.GetName(), directory, exportAccess(export), strings.Join(export.GetNetworks(), ","), strings.Join(clients, ",")})
	}

	return table(w, rows)
}

func (a *app) exportDelete() *cobra.Command {
	var yes bool

	cmd := &cobra.Command{
		Use:     "delete NAME [--yes]",
		Aliases: []string{"rm"},
		Short:   "Delete an export, and end its sessions",
		Long: `Delete an export. Its clients get I/O errors, and lose their locks and any writes that they
have not flushed. No file is deleted.

The command first shows the clients. On a terminal it then asks. Elsewhere, and with
-o json or yaml, it is a dry run unless you pass --yes.`,
		Example: "  antlerctl export delete laptop     # shows the clients, and asks\n  antlerctl export delete laptop --yes",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			return a.deleteExport(cmd.Context(), argv[0], yes)
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that the clients lose their access")

	return cmd
}

// deleteExport always begins with a dry run, so that a retry cannot take a mistyped name for a completed deletion.
func (a *app) deleteExport(ctx context.Context, name string, yes bool) error {
	request := &antlerv1.DeleteExportRequest{Name: name}

	reply, err := retryCall(ctx, a, antlerv1.NewExportServiceClient, antlerv1.ExportServiceClient.DeleteExport, request)
	if err != nil {
		return err
	}

	if request.Confirm, err = a.confirmExportLoss(ctx, reply, yes); !request.GetConfirm() {
		return err
	}

	err = a.removeAcrossFailover(ctx, func(ctx context.Context) error {
		deleted, err := call(ctx, a, antlerv1.NewExportServiceClient, antlerv1.ExportServiceClient.DeleteExport, request)
		if err == nil {
			reply = deleted
		}

		return err
	})
	if err != nil {
		return err
	}

	reply.Done = true

	return a.showSentence(reply, "export %s was deleted; disconnected clients: %d", name, len(reply.GetExport().GetClients()))
}

// confirmExportLoss is like confirmVolumeLoss, but asks for the export's name.
func (a *app) confirmExportLoss(ctx context.Context, plan *antlerv1.DeleteExportResponse, yes bool) (bool, error) {
	if yes {
		return true, nil
	}

	name, loss := plan.GetExport().GetName(), describeExportLoss(plan.GetExport())

	if a.Terminal == nil || a.output != formatTable {
		return false, a.showSentence(plan, "%s\nNothing was changed. To proceed:\n  antlerctl export delete %s --yes", loss, name)
	}

	answer, err := a.ask(ctx, fmt.Sprintf("%s\nType %q to delete it: ", loss, name))
	if err == nil && answer != name {
		err = errors.New("the deletion was not confirmed; nothing was changed")
	}

	return err == nil, err
}

func describeExportLoss(export *antlerv1.Export) string {
	text := describeExport(export) + "\n\nLost:\n  - its password\n"

	for _, client := range export.GetClients() {
		text += fmt.Sprintf("  - the mount %q on %s, with its locks and unflushed writes\n", client.GetMountPoint(), client.GetAddress())
	}

	return text
}
