package provisioner

import (
	"bytes"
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

	"antler/services/host/atomicfile"
)

// Kubeconfigs manages a node's kubeconfig files.
type Kubeconfigs struct {
	// K3sPath is the kubeconfig that the k3s server on this node writes, or "" if no server is configured.
	K3sPath string
	// ProvisionerPath is the kubeconfig that the provisioner uses, or "" if none is configured.
	ProvisionerPath string
	// Address is this node's address.
	Address netip.Addr
}

// Server returns the kubeconfig of the local k3s server, with a server address that other machines can reach.
func (k Kubeconfigs) Server() ([]byte, error) {
	if k.K3sPath == "" {
		return nil, errors.New("no k3s server is configured on this node: use --node to select a node that has k3s: {role: server} in the cluster file")
	}

	config, err := clientcmd.LoadFromFile(k.K3sPath)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errors.New("k3s has not written its kubeconfig yet: wait until k3s is running, or check `antlerctl logs system` on this node")
	}

	if err != nil {
		return nil, fmt.Errorf("read k3s kubeconfig: %w", err)
	}

	for _, cluster := range config.Clusters {
		cluster.Server, err = k.externalURL(cluster.Server)
		if err != nil {
			return nil, err
		}
	}

	return clientcmd.Write(*config)
}

// externalURL replaces a loopback host in a server URL with this node's address.
func (k Kubeconfigs) externalURL(server string) (string, error) {
	u, err := url.Parse(server)
	if err != nil {
		return "", fmt.Errorf("parse server URL in k3s kubeconfig: %w", err)
	}

	if ip, err := netip.ParseAddr(u.Hostname()); err == nil && ip.IsLoopback() {
		u.Host = net.JoinHostPort(k.Address.String(), u.Port())
	}

	return u.String(), nil
}

// Replace replaces the provisioner's kubeconfig with raw, which must be self-contained, and returns its path. If k3s
// writes that file, Replace keeps it and sets kept. The replaced file remains as PATH.previous.
func (k Kubeconfigs) Replace(raw []byte) (path string, kept bool, err error) {
	if k.ProvisionerPath == "" {
		return "", false, errors.New("the provisioner is not configured on this node: add kubernetes: {enabled: true, kubeconfig: /var/lib/antler/kubeconfig} to the cluster file first")
	}

	err = validateKubeconfig(raw)
	if err != nil || k.ProvisionerPath == k.K3sPath {
		return k.ProvisionerPath, true, err
	}

	err = os.MkdirAll(filepath.Dir(k.ProvisionerPath), 0o755)
	if err != nil {
		return "", false, err
	}

	last, err := os.ReadFile(k.ProvisionerPath)
	if err == nil && !bytes.Equal(last, raw) {
		err = writeSecret(k.ProvisionerPath+".previous", last)
	}

	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", false, fmt.Errorf("keep a copy of the previous kubeconfig: %w", err)
	}

	return k.ProvisionerPath, false, writeSecret(k.ProvisionerPath, raw)
}

// validateKubeconfig checks that a kubeconfig is valid, safe and self-contained.
func validateKubeconfig(raw []byte) error {
	parsed, err := clientcmd.Load(raw)
	if err != nil {
		return fmt.Errorf("parse kubeconfig: %w", err)
	}

	for _, path := range referencedFiles(parsed) {
		return fmt.Errorf("the kubeconfig refers to the file %s, which is not on the node: `kubectl config view --flatten --minify --raw` prints a self-contained kubeconfig", path)
	}

	config, err := clientcmd.NewDefaultClientConfig(*parsed, &clientcmd.ConfigOverrides{}).ClientConfig()
	if err != nil {
		return fmt.Errorf("invalid kubeconfig: %w", err)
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

// writeSecret atomically creates or replaces a file. It syncs the content before the rename.
func writeSecret(path string, content []byte) error {
	file, err := os.CreateTemp(filepath.Dir(path), ".kubeconfig-*") // mode 0600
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

		return err
	}

	return atomicfile.SyncDir(filepath.Dir(path))
}
