package provisioner

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const k3sKubeconfig = `apiVersion: v1
kind: Config
clusters: [{name: default, cluster: {server: "https://127.0.0.1:6443", certificate-authority-data: Y2E=}}]
users: [{name: default, user: {token: secret}}]
contexts: [{name: default, context: {cluster: default, user: default}}]
current-context: default
`

func TestServerKubeconfigUsesNodeAddress(t *testing.T) {
	path := filepath.Join(t.TempDir(), "k3s.yaml")
	files := Kubeconfigs{K3sPath: path, Address: netip.MustParseAddr("10.5.0.1")}

	_, err := files.Server()
	require.ErrorContains(t, err, "k3s has not written its kubeconfig yet")

	require.NoError(t, os.WriteFile(path, []byte(k3sKubeconfig), 0o600))

	raw, err := files.Server()
	require.NoError(t, err)
	require.Contains(t, string(raw), "https://10.5.0.1:6443")
	require.NoError(t, validateKubeconfig(raw), "the kubeconfig is usable on another node")

	_, err = Kubeconfigs{}.Server()
	require.ErrorContains(t, err, "no k3s server is configured on this node")
}

func TestKubeconfigIsReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "antler", "kubeconfig")
	files := Kubeconfigs{ProvisionerPath: path}

	for wrong, want := range map[string]string{
		"photos": "parse kubeconfig",
		strings.Replace(k3sKubeconfig, "certificate-authority-data: Y2E=", "certificate-authority: /home/ann/ca.crt", 1):                               "refers to the file /home/ann/ca.crt",
		strings.Replace(k3sKubeconfig, "certificate-authority-data: Y2E=", "insecure-skip-tls-verify: true", 1):                                        "insecure-skip-tls-verify",
		strings.Replace(k3sKubeconfig, "token: secret", "exec: {apiVersion: client.authentication.k8s.io/v1, command: sh, interactiveMode: Never}", 1): "would run \"sh\" on this node",
	} {
		_, _, err := files.Replace([]byte(wrong))
		require.ErrorContains(t, err, want)
		require.NoFileExists(t, path)
	}

	for range 2 {
		written, kept, err := files.Replace([]byte(k3sKubeconfig))
		require.NoError(t, err)
		require.False(t, kept)
		require.Equal(t, path, written)
	}

	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())

	_, err = LoadKubeconfig(path)
	require.NoError(t, err)

	left, err := os.ReadDir(filepath.Dir(path))
	require.NoError(t, err)
	require.Len(t, left, 1)

	_, _, err = files.Replace([]byte(strings.Replace(k3sKubeconfig, "token: secret", "token: another", 1)))
	require.NoError(t, err)

	previous, err := os.ReadFile(path + ".previous")
	require.NoError(t, err)
	require.Equal(t, k3sKubeconfig, string(previous))

	_, kept, err := Kubeconfigs{ProvisionerPath: path, K3sPath: path}.Replace([]byte(k3sKubeconfig))
	require.NoError(t, err)
	require.True(t, kept, "the kubeconfig of k3s is kept")

	_, _, err = Kubeconfigs{}.Replace([]byte(k3sKubeconfig))
	require.ErrorContains(t, err, "kubernetes: {enabled: true")
}
