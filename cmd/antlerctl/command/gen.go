package command

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"antler/api/config"
	"antler/api/config/gen"
)

func (a *app) genCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "gen",
		Short:   "Generate configuration files and certificates",
		Example: "  antlerctl gen config cluster.yaml -o home\n  antlerctl gen cert --ca home/ca.yaml --name grafana -o grafana.yaml",
	}
	cmd.AddCommand(a.genConfigCommand(), a.genCertCommand())

	return cmd
}

const genConfigHelp = `Generate all files of a cluster from one cluster file: the CA and the cluster secrets
(ca.yaml), a configuration for each node (NODE.yaml), and client configurations for an
administrator and a reader (admin.yaml, reader.yaml).

Nothing is written unless everything is valid. A later run keeps the CA and the secrets
and renews all certificates, so run the command again after changing the cluster file
and before certificates expire. Keep ca.yaml safe: it can issue a certificate for any
node or user.

The command says whether it created a new cluster or renewed the files of an existing one.
If the directory has a cluster's files but not their ca.yaml, it refuses to run without
--force. It keeps a copy of every file that it replaces in replaced/, below the output
directory, and warns of files that remain from renamed or removed nodes. With --check it
runs all checks, says what it would do, and writes nothing.

An example cluster file:

  name: home
  floating: [192.168.1.250/24]    # the master's virtual IP; must be unused
  metadata: {replication: raft}   # one, three or five metadata nodes
  nodes:
  - name: n1
    address: 192.168.1.11
    roles: [metadata, chunkserver, client]
    chunks: [{device: /dev/disk/by-id/...}]
  - name: n2
    address: 192.168.1.12
    roles: [metadata, chunkserver, client]
    chunks: [{device: /dev/disk/by-id/...}]
  - name: n3
    address: 192.168.1.13
    roles: [metadata, chunkserver, client]
    chunks: [{device: /dev/disk/by-id/...}]
  storage: {copies: 2}            # copies of each chunk, on different nodes

Metadata is stored on each node's first chunk device, or in replica: {path}. With
replication: drbd, the default, two nodes have the role metadata and replica: {device}, and
a third has the role witness. docs/install/engines.md compares the engines.

Other cluster keys are networks (the networks that may mount), storage.trashTime
(as in 7d) and storage.durability (safe or lose-seconds-on-power-cut). Other node keys
are debug: {consoleShell} and network: {addresses or dhcp, gateway, dns, ntp}; add
interface or mac if the machine has several wired ports. Without network the image uses
DHCP, and the DHCP server must assign the node's address from the cluster file.

With --talos, the command also writes Talos machine configuration patches for each node:

  NODE.talos-hostname.yaml      sets the node name, if Talos generated one
  NODE.talos-machine.yaml       apply once, and again when an address changes
  NODE.talos-controlplane.yaml  likewise, on control plane nodes only
  NODE.talos-service.yaml       the ExtensionServiceConfig; apply after every run

  talosctl -n 192.168.1.11 patch mc --patch @home/n1.talos-service.yaml

--talos-version is the version of the "talosctl gen config" that created the machine
configurations. Talos 1.13 and 1.14 reject each other's form of kubelet's settings. A cluster
that was upgraded to 1.14 keeps its 1.13 configurations, and so needs the patches for 1.13.
The command prints the Talos and DRBD versions that it uses. Only the patches record them,
so repeat --talos-version and --talos-drbd if the directory has only ca.yaml.

docs/support.md lists what has been tested on Talos.`

func (a *app) genConfigCommand() *cobra.Command {
	var (
		dir     string
		options genOptions
		drbd    string
	)

	cmd := &cobra.Command{
		Use:     "config CLUSTERFILE",
		Short:   "Generate node and client configurations from a cluster file",
		Long:    genConfigHelp,
		Example: "  antlerctl gen config cluster.yaml -o home\n  antlerctl gen config cluster.yaml -o home           # again: renew certificates, add nodes\n  antlerctl gen config cluster.yaml -o home --force   # create a new CA, which invalidates all old files",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(_ *cobra.Command, argv []string) error {
			if err := checkOutputPath(dir, "directory"); err != nil {
				return err
			}

			options.drbd = gen.TalosDRBD(drbd)

			return a.genConfig(argv[0], dir, options)
		},
	}
	cmd.Flags().StringVarP(&dir, "output", "o", ".", "output directory; created if it does not exist")
	cmd.Flags().BoolVar(&options.talos, "talos", false, "also generate Talos machine configuration patches")
	cmd.Flags().StringVar(&drbd, "talos-drbd", "", "DRBD version of the Talos nodes: 9 (the Talos extension) or 8.4 (a custom kernel) (default: as in the existing patches, or 9)")
	cmd.Flags().StringVar((*string)(&options.version), "talos-version", "", "Talos `VERSION` that generated the machine configurations: 1.13 or 1.14 (default: as in the existing patches, or 1.13)")
	cmd.Flags().BoolVar(&options.force, "force", false, "create a new cluster with a new CA and secrets, and keep a copy of the old files")
	cmd.Flags().BoolVar(&options.check, "check", false, "validate the cluster file and the output directory, and write nothing")
	_ = cmd.MarkFlagDirname("output")

	return cmd
}

// checkOutputPath refuses an output format as the value of an -o that is a path. kind is "file" or "directory".
func checkOutputPath(path, kind string) error {
	if path != formatJSON && path != formatYAML {
		return nil
	}

	return usageError{fmt.Errorf("-o %[1]s: in this command -o is the output %[2]s: use ./%[1]s for a %[2]s of that name", path, kind)}
}

// genOptions holds the flags of `gen config`.
type genOptions struct {
	check        bool
	force, talos bool
	drbd         gen.TalosDRBD
	version      gen.TalosVersion
	// drbdSource and versionSource say where resolve took drbd and version from.
	drbdSource, versionSource string
}

// resolve checks the options against the Talos patches that an earlier run left in dir, and fills in the default DRBD
// and Talos versions. Otherwise, patches with old certificates or for another version would fail only on a node.
func (w genOptions) resolve(dir string) (genOptions, error) {
	last, err := gen.LastTalosDRBD(dir)

	w.drbdSource = talosSource("--talos-drbd", w.drbd != "", last != "", dir)
	w.versionSource = talosSource("--talos-version", w.version != "", last != "", dir)

	switch {
	case err != nil:
		return w, err
	case w.drbd != "" && !w.talos:
		return w, usageError{errors.New("--talos-drbd requires --talos")}
	case w.version != "" && !w.talos:
		return w, usageError{errors.New("--talos-version requires --talos")}
	case last != "" && !w.talos:
		return w, fmt.Errorf("%s contains Talos patches, which would keep their old certificates: add --talos, or remove *.talos-*.yaml from it", dir)
	case w.drbd == "":
		w.drbd = cmp.Or(last, gen.TalosDRBD9)
	}

	if w.version == "" {
		w.version, err = gen.LastTalosVersion(dir)

		return w, err
	}

	w.version, err = gen.ParseTalosVersion(string(w.version))
	if err != nil {
		return w, usageError{fmt.Errorf("--talos-version: %w", err)}
	}

	return w, nil
}

func (a *app) genConfig(path, dir string, options genOptions) error {
	drbdGiven := options.drbd != ""

	options, err := options.resolve(dir)
	if err != nil {
		return err
	}

	raw, err := config.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read cluster file: %w", err)
	}

	file, err := gen.ParseClusterFile(raw)
	if err != nil {
		return fmt.Errorf("cluster file %s: %w", path, err)
	}

	if drbdGiven && file.Metadata.Replication == config.ReplicationRaft {
		return usageError{fmt.Errorf("--talos-drbd: %s has raft replication, which needs no DRBD: omit the flag", path)}
	}

	for _, warning := range file.Warnings() {
		fmt.Fprintf(a.Err, "Warning: cluster file %s: %s\n", path, warning)
	}

	secrets, err := gen.SecretsFor(dir, file.Name, options.force, a.Now())
	if err != nil {
		return err
	}

	files, err := gen.Generate(file, secrets, a.Now())
	if err == nil && options.talos {
		files.TalosVersion = options.version
		err = files.CheckTalos(options.drbd)
	}

	var problems config.Problems
	if errors.As(err, &problems) {
		return fmt.Errorf("cluster file %s: %w", path, err)
	}

	if err != nil {
		return err
	}

	if files.Overwrites(dir, path) {
		return fmt.Errorf("a generated file would overwrite %s: rename it to cluster.yaml, or select another directory with -o", path)
	}

	replacement, err := files.Replacement(dir)
	if err == nil && !options.force {
		err = replacement.Check(dir)
	}

	if err != nil {
		return err
	}

	a.showGenNotices(dir, options, files.Nodes[0].Cluster.Replication(), replacement)

	plan, outcome := "create the new cluster", "created the new cluster"
	if replacement.Renewal {
		plan, outcome = "renew the files of cluster", "renewed the files of cluster"
	}

	if options.check {
		_, err = fmt.Fprintf(a.Out, "%s is valid; without --check, the command would %s %s in %s%s\n",
			path, plan, file.Name, dirName(dir), replacedCluster(dir, replacement))

		return err
	}

	err = a.keepCopies(dir, replacement.Names)
	if err != nil {
		return err
	}

	written, err := writeGenerated(files, dir, options)
	if err != nil {
		return err
	}

	a.note("%s %s (ID %s) in %s", outcome, file.Name, secrets.ID, dirName(dir))

	return a.showGenerated(written, nextStep(dir, options.talos, replacement.Renewal))
}

// dirName names a directory in a sentence.
func dirName(dir string) string {
	if filepath.Clean(dir) == "." {
		return "the current directory"
	}

	return dir
}

// nextStep says how the files in dir get to the nodes.
func nextStep(dir string, talos, renewal bool) string {
	antlerctl := "antlerctl -c " + filepath.Join(dir, "admin.yaml")
	check := ", then check the cluster with\n  " + antlerctl + " status"

	switch {
	case talos:
		return "Patch each node's machine configuration with its .talos-*.yaml files (.talos-controlplane.yaml on control plane nodes only)" + check
	case renewal:
		return "Flash only nodes that are not installed yet. Apply the files of running nodes with\n  " +
			antlerctl + " node configure " + filepath.Join(dir, "NODE.yaml") + "..."
	}

	return "Install each node's file with `antlerctl flash` or as " + config.DefaultPath + check
}

// showGenerated prints the paths of the written files and the next step.
func (a *app) showGenerated(written []string, next string) error {
	var err error

	for _, path := range written {
		_, err = fmt.Fprintln(a.Out, path)
		if err != nil {
			return err
		}
	}

	_, err = fmt.Fprintln(a.Err, next)

	return err
}

func writeGenerated(files *gen.Files, dir string, options genOptions) ([]string, error) {
	written, err := files.Write(dir)
	if err != nil || !options.talos {
		return written, err
	}

	patches, err := files.WriteTalos(dir, options.drbd)

	return append(written, patches...), err
}
