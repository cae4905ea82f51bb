package gen

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"

	"go.yaml.in/yaml/v3"

	"antler/api/config"
)

// Write creates dir, writes all files into it and returns their paths. The files contain keys, so only their owner can
// read them.
func (f *Files) Write(dir string) ([]string, error) {
	err := os.MkdirAll(dir, 0o700)
	if err != nil {
		return nil, fmt.Errorf("create the output directory: %w", err)
	}

	type file struct {
		name    string
		content any
	}

	// Write the secrets first: the other files cannot be regenerated without them.
	todo := []file{{SecretsFile, f.Secrets}}

	for _, node := range f.Nodes {
		todo = append(todo, file{node.Node.Name + ".yaml", commented{node}})
	}

	todo = append(todo, file{"admin.yaml", f.Admin}, file{"reader.yaml", f.Reader})

	var written []string

	for _, file := range todo {
		path := filepath.Join(dir, file.name)

		err = writeYAML(path, file.content)
		if err != nil {
			return written, err
		}

		written = append(written, path)
	}

	return written, nil
}

// Overwrites reports whether writing the files into dir would overwrite the file at path.
func (f *Files) Overwrites(dir, path string) bool {
	existing, err := os.Stat(path)
	if err != nil {
		return false
	}

	names := []string{SecretsFile, "admin.yaml", "reader.yaml"}
	for _, node := range f.Nodes {
		names = append(names, node.Node.Name+".yaml")
	}

	return slices.ContainsFunc(names, func(name string) bool {
		generated, err := os.Stat(filepath.Join(dir, name))

		return err == nil && os.SameFile(existing, generated)
	})
}

// commented encodes a node's configuration only when its file is written. Each file lists all nodes, so holding all of
// them at once would take quadratic memory.
type commented struct{ node *config.Config }

// MarshalYAML implements yaml.Marshaler.
func (c commented) MarshalYAML() (any, error) { return withComments(c.node) }

// withComments encodes a node's configuration, with comments for the operator.
func withComments(node *config.Config) (*yaml.Node, error) {
	var doc yaml.Node

	err := doc.Encode(node)
	if err != nil {
		return nil, err
	}

	doc.HeadComment = fmt.Sprintf(`Node %[1]s of cluster %[2]s. Keep this file private: it contains the node's key and the cluster's passwords.

Appliance image: antlerctl flash IMAGE DISK --node-config %[1]s.yaml
or copy it as antler.yaml to the ANTLER partition of a flashed card.
Other systems: install it as %[3]s`, node.Node.Name, node.Cluster.Name, config.DefaultPath)

	comments := map[string]string{
		"cluster": "Identical on every node. To change it, edit the cluster file and regenerate all files.",
		"node":    "Specific to this node: its disks, by stable paths, and its network.",
		"pki":     "The node's identity. Certificates expire; regenerate the files to renew them.",
	}

	for i := 0; i < len(doc.Content); i += 2 {
		doc.Content[i].HeadComment = comments[doc.Content[i].Value]
	}

	return &doc, nil
}

// WriteClient writes a client configuration that only its owner can read.
func WriteClient(path string, client *config.Client) error { return writeYAML(path, client) }

func writeYAML(path string, content any) error {
	raw, err := yaml.Marshal(content)
	if err != nil {
		return fmt.Errorf("encode %s: %w", path, err)
	}

	return writeFile(path, raw)
}

// makePrivate removes the permissions of everyone but the file's owner. It follows a symbolic link.
func makePrivate(path string) error {
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm()&0o077 == 0 {
		return err
	}

	return os.Chmod(path, info.Mode().Perm()&0o600)
}

// writeFile replaces the file atomically, unless it already has the content and can be made private. An unchanged
// ca.yaml may be a symbolic link to a safer place, and so remains one.
func writeFile(path string, raw []byte) error {
	if last, err := readReplaced(path); err == nil && bytes.Equal(last, raw) && makePrivate(path) == nil {
		return nil
	}

	// CreateTemp creates the file with mode 0600.
	temporary, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-")
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	// This is a no-op after a successful rename.
	defer func() { _ = os.Remove(temporary.Name()) }()

	_, err = temporary.Write(raw)

	// Windows cannot rename an open file.
	err = errors.Join(err, temporary.Sync(), temporary.Close())
	if err == nil {
		err = os.Rename(temporary.Name(), path)
	}

	if err == nil {
		err = syncDir(filepath.Dir(path))
	}

	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}

	return nil
}

// syncDir makes a directory's entries durable. It does nothing on Windows and on file systems that cannot sync a
// directory, such as some network file systems.
func syncDir(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}

	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()

	err = dir.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}

	return err
}
