package provisioner

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"
)

// Kubeconfigs are the files of a node that say where Kubernetes is.
type Kubeconfigs struct {
	// Servers is what a k3s server on this node writes; "" where none is configured.
	Servers string
	// Ours is the one with which volumes are made for claims; "" where none is configured.
	Ours string
	// Address of this node.
	Address netip.Addr
}

// Server returns the one of the k3s server here, with an address at which others reach it.
func (k Kubeconfigs) Server() ([]byte, error) {
	if k.Servers == "" {
		return nil, errors.New("no k3s server is configured on this node: ask one that has k3s: {role: server} in the cluster file (--node)")
	}

	config, err := clientcmd.LoadFromFile(k.Servers)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errors.New("k3s has not written its kubeconfig yet: wait until it runs, or see `antlerctl logs system` of this node")
	}

	if err != nil {
		return nil, fmt.Errorf("read k3s's kubeconfig: %w", err)
	}

	for _, cluster := range config.Clusters {
		cluster.Server, err = k.externalURL(cluster.Server)
		if err != nil {
			return nil, err
		}
	}

	return clientcmd.Write(*config)
}

// externalURL another machine a server that calls itself 127.0.0.1 is at this node's address.
func (k Kubeconfigs) externalURL(server string) (string, error) {
	u, err := url.Parse(server)
	if err != nil {
		return "", fmt.Errorf("k3s's kubeconfig: %w", err)
	}

	if ip, err := netip.ParseAddr(u.Hostname()); err == nil && ip.IsLoopback() {
		u.Host = net.JoinHostPort(k.Address.String(), u.Port())
	}

	return u.String(), nil
}

// Replace ours by another one, which has all that it needs inside, and return its path. One that k3s
// writes is kept.
func (k Kubeconfigs) Replace(raw []byte) (path string, kept bool, err error) {
	if k.Ours == "" {
		return "", false, errors.New("by its configuration this node makes no volumes for claims: add kubernetes: {enabled: true, kubeconfig: /var/lib/antler/kubeconfig} to the cluster file first")
	}

	err = validateKubeconfig(raw)
	if err != nil || k.Ours == k.Servers {
		return k.Ours, true, err
	}

	err = os.MkdirAll(filepath.Dir(k.Ours), 0o755)
	if err != nil {
		return "", false, err
	}

	return k.Ours, false, writeSecret(k.Ours, raw)
}

// validateKubeconfig on a node that has nothing but it.
func validateKubeconfig(raw []byte) error {
	parsed, err := clientcmd.Load(raw)
	if err != nil {
		return fmt.Errorf("this is no kubeconfig: %w", err)
	}

	for _, path := range referencedFiles(parsed) {
		return fmt.Errorf("it names the file %s, which is not on the node: `kubectl config view --flatten --minify --raw` prints one that has all inside", path)
	}

	config, err := clientcmd.NewDefaultClientConfig(*parsed, &clientcmd.ConfigOverrides{}).ClientConfig()
	if err != nil {
		return fmt.Errorf("this kubeconfig can't be used: %w", err)
	}

	return rejectUnsafeConfig(config)
}

func referencedFiles(config *api.Config) []string {
	var paths []string

	add := func(named ...string) {
		for _, path := range named {
			if path != "" {
				paths = append(paths, path)
			}
		}
	}

	for _, cluster := range config.Clusters {
		add(cluster.CertificateAuthority)
	}

	for _, user := range config.AuthInfos {
		add(user.ClientCertificate, user.ClientKey, user.TokenFile)
	}

	return paths
}

// writeSecret durably puts content in the place of a file, if there is one.
func writeSecret(path string, content []byte) error {
	file, err := os.CreateTemp(filepath.Dir(path), ".kubeconfig-*") // for its owner alone
	if err != nil {
		return err
	}

	_, err = file.Write(content)

	err = errors.Join(err, file.Sync(), file.Close())
	if err == nil {
		err = os.Rename(file.Name(), path)
	}

	if err != nil {
		_ = os.Remove(file.Name())
	}

	return err
}
