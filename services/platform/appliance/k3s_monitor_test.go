package appliance

import (
	"context"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
)

func putFile(t *testing.T, root, path, text string) {
	t.Helper()

	require.NoError(t, writePrivate(filepath.Join(root, path), []byte(text)))
}

func getFile(t *testing.T, root, path string) string {
	t.Helper()

	text, err := os.ReadFile(filepath.Join(root, path))
	require.NoError(t, err)

	return string(text)
}

func TestK3sMonitorFollowsAServerThatStarts(t *testing.T) {
	var etcdUp, kubeletUp atomic.Bool

	api := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/readyz" || !etcdUp.Load() {
			http.Error(w, "[+]ping ok\n[-]etcd failed: reason withheld\n[-]etcd-readiness failed: reason withheld", http.StatusInternalServerError)
		}
	}))
	defer api.Close()

	kubelet := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !kubeletUp.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer kubelet.Close()

	m := K3sMonitor{Config: etcdCluster("n1"), Root: t.TempDir(), KubeletURL: kubelet.URL}
	require.Equal(t, resources.K3sDatastoreNone, m.Check(t.Context()).Datastore, "also without k3s in the image")

	putFile(t, m.Root, constants.K3sBinary, "")
	putFile(t, m.Root, k3sWaitFile, "waiting for n2")
	require.Equal(t, "waiting for n2", m.Check(t.Context()).Unready)

	require.NoError(t, writeJoin(m.Root, k3sJoin{}))
	require.Equal(t, "API server: k3s has not written its kubeconfig yet", m.Check(t.Context()).Unready)

	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})
	kubeconfig := func(user string) string {
		return fmt.Sprintf("current-context: c\ncontexts: [{name: c, context: {cluster: c, user: u}}]\nusers: [{name: u, user: {%s}}]\n"+
			"clusters: [{name: c, cluster: {server: %q, certificate-authority-data: %s}}]\n", user, api.URL, base64.StdEncoding.EncodeToString(certificate))
	}

	putFile(t, m.Root, constants.K3sKubeconfig, kubeconfig(""))
	require.Equal(t, "API server: failed checks: etcd, etcd-readiness", m.Check(t.Context()).Unready)

	etcdUp.Store(true)
	require.Equal(t, "kubelet: HTTP status 503", m.Check(t.Context()).Unready)

	kubeletUp.Store(true)
	putFile(t, m.Root, constants.K3sDataDir+"/server/db/state.db", "")
	putFile(t, m.Root, constants.K3sDataDir+"/"+kubeletCertificate, string(certificate))

	expiry := api.Certificate().NotAfter
	require.Equal(t, resources.K3sStatusSpec{
		Role: config.K3sServer, Datastore: resources.K3sDatastoreSQLite, Joined: true, CertificateExpiry: expiry,
	}, m.Check(t.Context()))

	// An agent that provisions volumes holds a copy of the server's kubeconfig.
	m.Config = etcdCluster("n4")
	m.Config.Cluster.Kubernetes.Enabled, m.Config.Cluster.Nodes[3].Roles = true, []config.Role{config.RoleMetadata}
	putFile(t, m.Root, constants.K3sKubeconfig, kubeconfig("client-key-data: a2V5, client-certificate-data: "+base64.StdEncoding.EncodeToString(certificate)))
	require.Equal(t, expiry, m.Check(t.Context()).KubeconfigExpiry)
}

func TestK3sMonitorUpdatesTheResource(t *testing.T) {
	m := K3sMonitor{Config: etcdCluster("n1"), Root: t.TempDir()}
	st := state.WrapCore(namespaced.NewState(inmem.Build))
	initial := InspectK3s(m.Config, m.Root)
	require.NoError(t, st.Create(t.Context(), initial))

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	done := make(chan struct{})

	go func() {
		defer close(done)

		m.Run(ctx, st, zaptest.NewLogger(t))
	}()

	_, err := st.WatchFor(ctx, initial.Metadata(), state.WithCondition(func(r resource.Resource) (bool, error) {
		k3s, ok := r.(*resources.K3sStatus)

		return ok && k3s.TypedSpec().Datastore == resources.K3sDatastoreNone, nil
	}))

	cancel()
	<-done
	require.NoError(t, err)
}

func TestPrepareWritesAndRemovesK3sFiles(t *testing.T) {
	root, cfg := t.TempDir(), etcdCluster("n1")
	cfg.Cluster.Floating = []netip.Prefix{netip.MustParsePrefix("10.5.0.250/24")}
	cfg.Node.K3s.Registries, cfg.Node.K3s.Config = "mirrors: {}\n", "kubelet-arg: [max-pods=50]\n"

	require.NoError(t, prepareK3s(cfg, root))
	require.Equal(t, "mirrors: {}\n", getFile(t, root, k3sRegistries))
	require.Equal(t, "kubelet-arg+: [max-pods=50]\n", getFile(t, root, k3sUserDropIn))
	require.Contains(t, getFile(t, root, constants.K3sDropIn), "private-registry: "+k3sRegistries+"\ntls-san+:\n    - 10.5.0.250\n")
	require.NotContains(t, getFile(t, root, constants.K3sDropIn), "cluster-init")

	cfg.Node.K3s.Registries, cfg.Node.K3s.Config = "", ""
	require.NoError(t, prepareK3s(cfg, root))
	require.NoFileExists(t, filepath.Join(root, k3sRegistries))
	require.NoFileExists(t, filepath.Join(root, k3sUserDropIn))
	require.NotContains(t, getFile(t, root, constants.K3sDropIn), "private-registry")
}

func TestNodePasswordSurvivesACardChange(t *testing.T) {
	password := func(root, node, secret string) string {
		cfg := etcdCluster(node)
		cfg.Cluster.AdminPassword = secret
		require.NoError(t, prepareK3s(cfg, root))

		return getFile(t, root, k3sNodePassword)
	}

	first := password(t.TempDir(), "n4", "a")
	require.Equal(t, first, password(t.TempDir(), "n4", "a"))
	require.NotEqual(t, first, password(t.TempDir(), "n3", "a"))
	require.NotEqual(t, first, password(t.TempDir(), "n4", "b"))

	released := t.TempDir()
	putFile(t, released, k3sNodePassword, "random\n")
	require.Equal(t, "random\n", password(released, "n4", "a"))
}

func TestMemoryIsReservedByRoleUpToHalf(t *testing.T) {
	root, cfg := t.TempDir(), etcdCluster("n1")
	cfg.Cluster.Nodes[0].Roles = []config.Role{config.RoleMetadata, config.RoleChunkserver, config.RoleMetalogger, config.RoleClient}

	for totalKiB, want := range map[int]string{8 << 20: "2032Mi", 2 << 20: "1024Mi"} {
		putFile(t, root, "proc/meminfo", fmt.Sprintf("MemTotal:        %d kB\nMemFree:          1 kB\n", totalKiB))
		require.Equal(t, "system-reserved=memory="+want, kubeletMemoryArgs(cfg, root)[0])
	}

	cfg.Cluster.Metadata.DisableFollowers = true
	require.Equal(t, "system-reserved=memory=2000Mi", kubeletMemoryArgs(cfg, t.TempDir())[0])
}
