package gen

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"antler/api/config"
)

// ReplacedDir is the subdirectory in which KeepCopies stores the files that a command replaces.
const ReplacedDir = "replaced"

// Replacement describes what writing a cluster's files into a directory would replace.
type Replacement struct {
	// Renewal is true if the directory's SecretsFile holds the CA of the files, and false if they are of a new cluster.
	Renewal bool
	// ReplacesCA is true if the directory has a SecretsFile that does not hold the CA of the files.
	ReplacesCA bool
	// Names lists the existing files that would be replaced.
	Names []string
	// Foreign lists those of Names that were not generated with the CA of the files.
	Foreign []string
	// Stale lists the generated files of nodes that the cluster no longer has. They would remain as they are.
	Stale []string
	// SplitsEtcd is true if the existing files have k3s servers that share an etcd, and the new ones have separate servers.
	SplitsEtcd bool
	// ChangesEngine is true if the existing files of this cluster have another replication engine.
	ChangesEngine bool
}

// Replacement inspects dir and returns what Write and WriteTalos would replace there. It writes nothing.
func (f *Files) Replacement(dir string) (Replacement, error) {
	var r Replacement

	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return r, fmt.Errorf("read the output directory: %w", err)
	}

	owners := map[string]bool{}
	for _, name := range reservedNames() {
		owners[name] = true
	}

	separateServers := 0

	for _, node := range f.Nodes {
		owners[node.Node.Name] = true

		if isOwnServer(node.Node.K3s) && !node.IsEtcdServer() {
			separateServers++
		}
	}

	for _, entry := range entries {
		// Ignore case, as the file systems of macOS and Windows do.
		base, isYAML := strings.CutSuffix(strings.ToLower(entry.Name()), ".yaml")

		owner, patch, _ := strings.Cut(base, ".talos-")
		if !isYAML {
			continue
		}

		if !owners[owner] {
			if f.isNodeFile(filepath.Join(dir, entry.Name()), owner, patch) {
				r.Stale = append(r.Stale, entry.Name())
			}

			continue
		}

		raw, err := readReplaced(filepath.Join(dir, entry.Name()))
		if err != nil {
			return r, err
		}

		own := containsPEM(raw, f.Secrets.CACert)
		if base+".yaml" == SecretsFile {
			r.Renewal, r.ReplacesCA = own, !own

			if f.Secrets.encodesTo(raw) {
				continue
			}
		}

		r.Names = append(r.Names, entry.Name())
		r.SplitsEtcd = r.SplitsEtcd || own && separateServers > 1 && bytes.Contains(raw, []byte(" k3sServers:"))

		r.ChangesEngine = r.ChangesEngine || own && f.hasOtherEngine(raw)

		// Of the Talos patches, only the service patch contains certificates.
		if !own && (patch == "" || patch == "service") {
			r.Foreign = append(r.Foreign, entry.Name())
		}
	}

	return r, nil
}

// hasOtherEngine reports whether raw is a node's configuration with another replication engine than the files have.
func (f *Files) hasOtherEngine(raw []byte) bool {
	last, err := config.Load(raw)

	return err == nil && last.Cluster.Replication() != f.Nodes[0].Cluster.Replication()
}

// isNodeFile reports whether path is the named node's configuration in this cluster, or one of its Talos patches.
func (f *Files) isNodeFile(path, node, patch string) bool {
	if patch != "" {
		return slices.Contains([]string{"hostname", "machine", "controlplane", "service"}, patch)
	}

	// The directory may hold any other YAML files, which need not be readable or valid.
	raw, err := readReplaced(path)
	if err != nil || !bytes.Contains(raw, []byte("chunkserverSecret:")) {
		return false
	}

	var file struct{ Cluster, Node struct{ Name string } }

	return yaml.Unmarshal(raw, &file) == nil && file.Cluster.Name == f.Secrets.Cluster && file.Node.Name == node
}

// ListFiles joins the first few file names for a message, and counts the others.
func ListFiles(names []string) string {
	const maxListed = 5

	if len(names) <= maxListed {
		return strings.Join(names, ", ")
	}

	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListed], ", "), len(names)-maxListed)
}

// Check refuses to replace the files in dir that the cluster's CA cannot generate again, and to split a Kubernetes
// cluster.
func (r Replacement) Check(dir string) error {
	if r.SplitsEtcd {
		return fmt.Errorf("the k3s servers in %s share an etcd, and would now start separate Kubernetes clusters: keep three or five servers with the same token; nothing was written", dir)
	}

	if len(r.Foreign) == 0 {
		return nil
	}

	names := ListFiles(r.Foreign)

	path := filepath.Join(dir, SecretsFile)
	if r.Renewal {
		return fmt.Errorf("%s contains files that were not generated with %s (%s): check that this is the cluster's %s, or move those files away; nothing was written",
			dir, path, names, SecretsFile)
	}

	return fmt.Errorf("%s is missing, but %s already contains %s: to renew the cluster's files, put its %s back; "+
		"to create a new cluster, choose another directory with -o, or add --force; nothing was written", path, dir, names, SecretsFile)
}

// encodesTo reports whether raw is the file that Write would write for the secrets.
func (s *Secrets) encodesTo(raw []byte) bool {
	encoded, err := yaml.Marshal(s)

	return err == nil && bytes.Equal(encoded, raw)
}

// containsPEM reports whether raw contains every line of a PEM block, however YAML has indented or quoted it.
func containsPEM(raw []byte, block string) bool {
	for line := range strings.Lines(block) {
		if !bytes.Contains(raw, []byte(strings.TrimSpace(line))) {
			return false
		}
	}

	return true
}

// readReplaced reads a file that is about to be replaced. It refuses anything that cannot be a generated file.
func readReplaced(path string) ([]byte, error) {
	const maxSize = 16 << 20

	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("inspect the file to replace: %w", err)
	}

	if !info.Mode().IsRegular() || info.Size() > maxSize {
		return nil, fmt.Errorf("%s exists and is not a configuration file: move it away, or choose another path with -o", path)
	}

	return os.ReadFile(path)
}

// KeepCopies copies the named files of dir to a new directory below ReplacedDir, which only the owner can read, and
// returns its path. Without names it does nothing and returns "".
func KeepCopies(dir string, names []string, now time.Time) (string, error) {
	if len(names) == 0 {
		return "", nil
	}

	copies, err := newCopiesDir(dir, now)
	if err != nil {
		return "", fmt.Errorf("keep a copy of the files to replace: %w; nothing was replaced", err)
	}

	for _, name := range names {
		raw, err := readReplaced(filepath.Join(dir, name))
		if err == nil {
			err = writeFile(filepath.Join(copies, name), raw)
		}

		if err != nil {
			return "", fmt.Errorf("keep a copy of %s: %w; nothing was replaced", name, err)
		}
	}

	return copies, nil
}

func newCopiesDir(dir string, now time.Time) (string, error) {
	parent := filepath.Join(dir, ReplacedDir)

	err := os.MkdirAll(parent, 0o700)
	if err != nil {
		return "", err
	}

	// The random suffix separates runs within one second. Windows allows no colons in the name.
	copies, err := os.MkdirTemp(parent, now.UTC().Format("20060102T150405Z-"))
	if err != nil {
		return "", err
	}

	return copies, errors.Join(syncDir(parent), syncDir(dir))
}

// ClientFile classifies the file at the path to which a client configuration is to be written.
type ClientFile int

// Classes of files.
const (
	// ClientFileMissing means that nothing exists at the path, or an empty file such as mktemp creates.
	ClientFileMissing ClientFile = iota
	// ClientFileSameUser is a client configuration with the same CA, user name and role.
	ClientFileSameUser
	// ClientFileSecrets is the SecretsFile of any cluster.
	ClientFileSecrets
	// ClientFileOther is any other file.
	ClientFileOther
)

// InspectClientFile returns what writing next to path would replace.
func InspectClientFile(path string, next *config.Client) (ClientFile, error) {
	raw, err := readReplaced(path)

	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && len(bytes.TrimSpace(raw)) == 0:
		return ClientFileMissing, nil
	case err != nil:
		return ClientFileOther, err
	case bytes.Contains(raw, []byte("caKey")):
		return ClientFileSecrets, nil
	}

	last := &config.Client{}
	if config.Decode(raw, last) == nil && last.CA == next.CA && subject(last) == subject(next) {
		return ClientFileSameUser, nil
	}

	return ClientFileOther, nil
}

// subject returns the name and role in a client's certificate, or "" if the certificate is invalid.
func subject(client *config.Client) string {
	pair, _, err := client.TLSCertificate()
	if err != nil {
		return ""
	}

	return pair.Leaf.Subject.String()
}
