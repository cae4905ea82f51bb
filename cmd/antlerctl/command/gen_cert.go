package command

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"antler/api/config"
	"antler/api/config/gen"
)

const genCertHelp = `Generate a client configuration with its own certificate, signed by the cluster CA.
The reader role has read-only access, and the admin role has full access.

If FILE is the configuration of the same user and role, it is renewed. Any other file that
is not empty is replaced only with --force, and a ca.yaml never is. A copy of the replaced
file is kept below replaced/, next to FILE.`

func (a *app) genCertCommand() *cobra.Command {
	var (
		secrets, role, name, path string
		lifetime                  time.Duration
		force                     bool
	)

	cmd := &cobra.Command{
		Use:     "cert --name NAME -o FILE",
		Short:   "Generate a client configuration for another user",
		Long:    genCertHelp,
		Example: "  antlerctl gen cert --ca home/ca.yaml --name grafana --role reader -o grafana.yaml",
		Args:    noArgs,
		RunE: func(*cobra.Command, []string) error {
			if err := checkOutputPath(path, "file"); err != nil {
				return err
			}

			organization, known := map[string]string{"admin": config.OrganizationAdmin, "reader": config.OrganizationReader}[role]
			if !known {
				return usageError{fmt.Errorf("--role %s: use admin or reader", role)}
			}

			if lifetime <= 0 {
				return usageError{fmt.Errorf("--lifetime %s: must be positive", lifetime)}
			}

			loaded, err := gen.LoadSecrets(secrets)
			if err != nil {
				return err
			}

			if len(loaded.Endpoints) == 0 {
				fmt.Fprintf(a.Err, "Warning: %s lists no endpoints, so antlerctl cannot use %s: run `antlerctl gen config` to restore them, and repeat this command\n", secrets, path)
			}

			client, err := loaded.Client(name, organization, a.Now(), lifetime)
			if err != nil {
				return err
			}

			return a.writeClient(path, role, client, force)
		},
	}
	cmd.Flags().StringVar(&secrets, "ca", gen.SecretsFile, "path of the cluster's ca.yaml")
	cmd.Flags().StringVar(&role, "role", "reader", "role of the user: admin or reader")
	cmd.Flags().StringVar(&name, "name", "", "user name, which the cluster records with the user's decisions")
	cmd.Flags().StringVarP(&path, "output", "o", "", "file to write")
	cmd.Flags().DurationVar(&lifetime, "lifetime", 365*24*time.Hour, "validity period of the certificate, such as 90d")
	cmd.Flags().BoolVar(&force, "force", false, "replace a file that is not this user's configuration, and keep a copy of it")
	_ = cmd.MarkFlagRequired("name")
	_ = cmd.MarkFlagRequired("output")

	return cmd
}

// writeClient writes a client configuration, and keeps a copy of the file that it replaces.
func (a *app) writeClient(path, role string, client *config.Client, force bool) error {
	pair, _, err := client.TLSCertificate()
	if err != nil {
		return err
	}

	existing, err := gen.InspectClientFile(path, client)
	if err != nil {
		return err
	}

	verb, replaced := "created", []string{filepath.Base(path)}

	switch existing {
	case gen.ClientFileMissing:
		replaced = nil
	case gen.ClientFileSameUser:
		verb = "renewed"
	case gen.ClientFileSecrets:
		return fmt.Errorf("%s holds the key of a cluster's CA: choose another file with -o; nothing was written", path)
	case gen.ClientFileOther:
		if !force {
			return fmt.Errorf("%s already exists and is not the configuration of this user and role: choose another file with -o, or add --force; nothing was written", path)
		}
	}

	err = a.keepCopies(filepath.Dir(path), replaced)
	if err == nil {
		err = gen.WriteClient(path, client)
	}

	if err != nil {
		return err
	}

	a.note("%s %s for %q with the role %s, valid until %s", verb, path, pair.Leaf.Subject.CommonName, role, pair.Leaf.NotAfter.UTC().Format(time.DateOnly))

	return nil
}

// keepCopies copies the named files of dir before they are replaced, and prints where the copies are.
func (a *app) keepCopies(dir string, names []string) error {
	copies, err := gen.KeepCopies(dir, names, a.Now())
	if copies != "" {
		a.note("kept a copy of each replaced file in %s; the copies contain keys", copies)
	}

	return err
}
