package appliance

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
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

// Files that Antler generates next to constants.K3sDropIn. k3s reads the drop-ins in lexical order.
const (
	// k3sJoinDropIn holds the decision of JoinK3s.
	k3sJoinDropIn = "etc/rancher/k3s/config.yaml.d/11-antler-join.yaml"
	// k3sUserDropIn holds node.k3s.config.
	k3sUserDropIn = "etc/rancher/k3s/config.yaml.d/12-antler-config.yaml"
	// k3sRegistries holds node.k3s.registries. It is not k3s's default path, so a hand-written file is never replaced.
	k3sRegistries = "/etc/rancher/k3s/antler-registries.yaml"
	// k3sNodePassword is the password with which k3s proves that the node owns its name.
	k3sNodePassword = "etc/rancher/node/password"
)

// k3sSettings is the part of the k3s configuration that Antler manages.
type k3sSettings struct {
	NodeName string `yaml:"node-name"`
	// NodeIP prevents k3s from choosing the floating address as the node's address.
	NodeIP string `yaml:"node-ip"`
	// DataDir is explicit so that no other file moves the data by accident.
	DataDir string `yaml:"data-dir"`
	Server  string `yaml:"server,omitempty"`
	Token   string `yaml:"token,omitempty"`
	// PrivateRegistry is the path of registries.yaml.
	PrivateRegistry string `yaml:"private-registry,omitempty"`
	// TLSSANs lets kubectl reach the API server at the floating addresses.
	TLSSANs []string `yaml:"tls-san+,omitempty"`
	// KubeletArgs are appended to those of other files, as the "+" suffix specifies.
	KubeletArgs []string `yaml:"kubelet-arg+,omitempty"`
}

// prepareK3s writes k3s's configuration, and removes the files of settings that are no longer set.
func prepareK3s(cfg *config.Config, root string) error {
	k3s := cfg.Node.K3s

	userConfig, err := k3s.DropIn()
	if err != nil {
		return err
	}

	err = errors.Join(
		remove(filepath.Join(root, k3sJoinDropIn)),
		writeOrRemove(filepath.Join(root, k3sUserDropIn), userConfig),
		writeOrRemove(filepath.Join(root, k3sRegistries), []byte(k3s.Registries)),
	)
	if err != nil {
		return err
	}

	dropIn := filepath.Join(root, constants.K3sDropIn)

	if !k3s.Enabled() {
		return errors.Join(remove(dropIn), remove(filepath.Join(root, k3sEnvironment)))
	}

	text, err := yaml.Marshal(newK3sSettings(cfg, root))
	if err != nil {
		return err
	}

	const head = "# Generated at each boot from antler.yaml. Add settings there, in node.k3s.config.\n"

	err = errors.Join(writePrivate(dropIn, append([]byte(head), text...)), seedNodePassword(cfg, root))
	if err != nil {
		return err
	}

	return write(root, k3sEnvironment, fmt.Sprintf("ANTLER_K3S_ROLE=%s\n", k3s.Role))
}

func newK3sSettings(cfg *config.Config, root string) k3sSettings {
	settings := k3sSettings{
		NodeName: cfg.Node.Name, NodeIP: cfg.Self().Address.String(), DataDir: constants.K3sDataDir,
		Server: cfg.Node.K3s.Server, Token: cfg.Node.K3s.Token, KubeletArgs: kubeletMemoryArgs(cfg, root),
	}

	if dir := cfg.Cluster.Kubernetes.KubeletRoot(); dir != config.DefaultKubeletDir {
		settings.KubeletArgs = append(settings.KubeletArgs, "root-dir="+dir)
	}

	if cfg.Node.K3s.Registries != "" {
		settings.PrivateRegistry = k3sRegistries
	}

	if cfg.IsEtcdServer() {
		for _, floating := range cfg.Cluster.Floating {
			settings.TLSSANs = append(settings.TLSSANs, floating.Addr().String())
		}
	}

	return settings
}

// seedNodePassword derives the node password from the configuration, unless the node has one. k3s would generate a
// random one, and its servers would then reject the node after a card change (k3s, pkg/nodepassword).
func seedNodePassword(cfg *config.Config, root string) error {
	path := filepath.Join(root, k3sNodePassword)

	_, err := os.Stat(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	mac := hmac.New(sha256.New, []byte(cfg.Cluster.AdminPassword))
	mac.Write([]byte("k3s node password " + cfg.Cluster.ID + " " + cfg.Node.Name))

	return writePrivate(path, fmt.Appendf(nil, "%x\n", mac.Sum(nil)[:16]))
}

func writeOrRemove(path string, content []byte) error {
	if len(content) == 0 {
		return remove(path)
	}

	return writePrivate(path, content)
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
