package appliance

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
)

// k3sEnvironment passes the k3s role to the systemd unit. Without this file, k3s does not run.
const k3sEnvironment = "run/antler/k3s.env"

// k3sSettings is the part of the k3s configuration that Antler manages. All other settings belong to the user, in
// config.yaml.
type k3sSettings struct {
	NodeName string `yaml:"node-name"`
	// NodeIP prevents k3s from choosing the floating address as the node's address.
	NodeIP string `yaml:"node-ip"`
	// DataDir is explicit so that no other file moves the data by accident.
	DataDir string `yaml:"data-dir"`
	Server  string `yaml:"server,omitempty"`
	Token   string `yaml:"token,omitempty"`
	// KubeletArgs are appended to those of other files, as the "+" suffix specifies.
	KubeletArgs []string `yaml:"kubelet-arg+,omitempty"`
}

// prepareK3s writes Antler's drop-in, or removes it if k3s is no longer enabled.
func prepareK3s(cfg *config.Config, root string) error {
	dropIn := filepath.Join(root, constants.K3sDropIn)

	if !cfg.Node.K3s.Enabled() {
		return errors.Join(remove(dropIn), remove(filepath.Join(root, k3sEnvironment)))
	}

	settings := k3sSettings{
		NodeName: cfg.Node.Name, NodeIP: cfg.Self().Address.String(), DataDir: constants.K3sDataDir,
		Server: cfg.Node.K3s.Server, Token: cfg.Node.K3s.Token,
	}

	if dir := cfg.Cluster.Kubernetes.KubeletRoot(); dir != config.DefaultKubeletDir {
		settings.KubeletArgs = []string{"root-dir=" + dir}
	}

	text, err := yaml.Marshal(settings)
	if err != nil {
		return err
	}

	const head = "# Written anew at each start, from antler.yaml. What is to be otherwise goes into\n" +
		"# ../config.yaml, or into a file here whose name comes later.\n"

	err = writePrivate(dropIn, append([]byte(head), text...))
	if err != nil {
		return err
	}

	return write(root, k3sEnvironment, fmt.Sprintf("ANTLER_K3S_ROLE=%s\n", cfg.Node.K3s.Role))
}

// writePrivate atomically replaces a root-only file on the state partition, so that a power cut cannot leave it partly
// written. An unchanged file is not rewritten, to limit flash wear.
func writePrivate(path string, content []byte) error {
	last, err := os.ReadFile(path)
	if err == nil && bytes.Equal(last, content) {
		return nil
	}

	err = os.MkdirAll(filepath.Dir(path), 0o700)
	if err != nil {
		return err
	}

	file, err := os.CreateTemp(filepath.Dir(path), ".antler-")
	if err != nil {
		return err
	}
	// This fails harmlessly after a successful rename.
	defer func() { _ = os.Remove(file.Name()) }()

	_, err = file.Write(content)
	if err == nil {
		err = file.Sync()
	}

	err = errors.Join(err, file.Close())
	if err != nil {
		return err
	}

	return os.Rename(file.Name(), path)
}

func remove(path string) error {
	err := os.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	return err
}

// K3sMissing returns the reason why k3s cannot run although the configuration enables it. It returns "" if k3s is
// available or not enabled. root is "/" except in tests.
func K3sMissing(cfg *config.Config, root string) string {
	if !cfg.Node.K3s.Enabled() {
		return ""
	}

	_, err := os.Stat(filepath.Join(root, constants.K3sBinary))
	if errors.Is(err, fs.ErrNotExist) {
		return "this image was built without k3s, so this node runs no pods; other services are not affected"
	}

	if err != nil {
		return fmt.Sprintf("k3s is unusable: %v", err)
	}

	return ""
}

// InspectK3s describes the k3s installation below root, which is "/" except in tests.
func InspectK3s(cfg *config.Config, root string) *resources.K3sStatus {
	// The version file is optional.
	version, _ := os.ReadFile(filepath.Join(root, constants.K3sVersionFile))

	return resources.NewK3sStatus(resources.K3sStatusSpec{
		Role: cfg.Node.K3s.Role, Version: strings.TrimSpace(string(version)), Error: K3sMissing(cfg, root),
	})
}
