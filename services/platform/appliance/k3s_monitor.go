package appliance

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"go.uber.org/zap"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
	"antler/services/host/wait"
)

const (
	k3sCheckInterval = 5 * time.Second
	k3sCheckTimeout  = 5 * time.Second
	// kubeletCertificate, below constants.K3sDataDir, exists once a server has accepted the node.
	kubeletCertificate = "agent/client-kubelet.crt"
	// maxHealthReply is well above the size of the API server's list of checks.
	maxHealthReply = 64 << 10
)

// k3sCertificates are the certificates, below constants.K3sDataDir, that represent those which k3s renews when it starts.
var k3sCertificates = []string{
	kubeletCertificate, "agent/serving-kubelet.crt", "server/tls/client-admin.crt", "server/tls/serving-kube-apiserver.crt",
}

// failedCheck matches a failed check in the reply of a Kubernetes health endpoint, such as "[-]etcd failed".
var failedCheck = regexp.MustCompile(`(?m)^\[-\]([\w/-]+)`)

// K3sMonitor keeps the health in K3sStatus up to date.
type K3sMonitor struct {
	Config *config.Config
	// Root is "/" except in tests.
	Root string
	// KubeletURL is kubelet's health endpoint.
	KubeletURL string
}

// NewK3sMonitor returns the monitor for this host.
func NewK3sMonitor(cfg *config.Config) K3sMonitor {
	host := "127.0.0.1"
	if cfg.Self().Address.Is6() {
		host = "[::1]"
	}

	return K3sMonitor{Config: cfg, Root: "/", KubeletURL: "http://" + host + ":10248/healthz"}
}

// Run updates the existing K3sStatus in st until ctx is done.
func (m K3sMonitor) Run(ctx context.Context, st state.State, logger *zap.Logger) {
	for {
		spec := m.Check(ctx)

		_, err := safe.StateUpdateWithConflicts(ctx, st, resources.NewK3sStatus(spec).Metadata(), func(r *resources.K3sStatus) error {
			*r.TypedSpec() = spec

			return nil
		})
		if err != nil && ctx.Err() == nil {
			logger.Warn("store the k3s status", zap.Error(err))
		}

		if wait.Sleep(ctx, k3sCheckInterval) != nil {
			return
		}
	}
}

// Check returns the current state of k3s.
func (m K3sMonitor) Check(ctx context.Context) resources.K3sStatusSpec {
	spec := *InspectK3s(m.Config, m.Root).TypedSpec()

	_, err := os.Stat(filepath.Join(m.Root, constants.K3sDataDir, kubeletCertificate))
	spec.Joined = err == nil

	spec.CertificateExpiry, spec.KubeconfigExpiry = m.certificateExpiry(), m.kubeconfigExpiry()

	spec.Datastore, err = k3sDatastore(m.Root)
	if err == nil && spec.Error == "" {
		err = m.probe(ctx)
	}

	if err != nil {
		spec.Unready = err.Error()
	}

	return spec
}

func (m K3sMonitor) probe(ctx context.Context) error {
	if cause, err := os.ReadFile(filepath.Join(m.Root, k3sWaitFile)); err == nil && len(cause) > 0 {
		return errors.New(string(cause))
	}

	if m.Config.Node.K3s.Role == config.K3sServer {
		err := m.probeAPIServer(ctx)
		if err != nil {
			return fmt.Errorf("API server: %w", err)
		}
	}

	err := probeHealth(ctx, &http.Transport{DisableKeepAlives: true}, m.KubeletURL)
	if err != nil {
		return fmt.Errorf("kubelet: %w", err)
	}

	return nil
}

// probeAPIServer requests /readyz, which includes a read from the datastore. k3s allows no anonymous requests.
func (m K3sMonitor) probeAPIServer(ctx context.Context) error {
	client, err := loadKubeconfig(filepath.Join(m.Root, constants.K3sKubeconfig))
	if errors.Is(err, os.ErrNotExist) {
		return errors.New("k3s has not written its kubeconfig yet")
	}

	if err != nil {
		return err
	}

	tlsConfig, err := rest.TLSConfigFor(client)
	if err != nil {
		return err
	}

	return probeHealth(ctx, &http.Transport{TLSClientConfig: tlsConfig, DisableKeepAlives: true}, client.Host+"/readyz")
}

func loadKubeconfig(path string) (*rest.Config, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	return clientcmd.RESTConfigFromKubeConfig(raw)
}

// probeHealth requests a Kubernetes health endpoint, and names the checks that fail.
func probeHealth(ctx context.Context, transport http.RoundTripper, url string) error {
	ctx, cancel := context.WithTimeout(ctx, k3sCheckTimeout)
	defer cancel()

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}

	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	if response.StatusCode == http.StatusOK {
		return nil
	}

	// A truncated reply only shortens the message.
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxHealthReply))

	var failed []string
	for _, match := range failedCheck.FindAllSubmatch(body, -1) {
		failed = append(failed, string(match[1]))
	}

	if len(failed) == 0 {
		return fmt.Errorf("HTTP status %d", response.StatusCode)
	}

	return fmt.Errorf("failed checks: %s", strings.Join(failed, ", "))
}

func (m K3sMonitor) certificateExpiry() (first time.Time) {
	for _, name := range k3sCertificates {
		// A former server keeps certificates that nothing uses or renews.
		if strings.HasPrefix(name, "server/") && m.Config.Node.K3s.Role != config.K3sServer {
			continue
		}

		// k3s may not have written the file yet.
		text, _ := os.ReadFile(filepath.Join(m.Root, constants.K3sDataDir, name))
		if expiry := expiryOf(text); !expiry.IsZero() && (first.IsZero() || expiry.Before(first)) {
			first = expiry
		}
	}

	return first
}

// kubeconfigExpiry returns the expiry of a kubeconfig that an operator has copied to this node.
func (m K3sMonitor) kubeconfigExpiry() time.Time {
	path := m.Config.Kubeconfig()
	provisions := m.Config.Cluster.Kubernetes.Enabled && m.Config.Self().Has(config.RoleMetadata)

	if !provisions || path == constants.K3sKubeconfig && m.Config.Node.K3s.Role == config.K3sServer {
		return time.Time{}
	}

	// The provisioner reports a missing or invalid file.
	client, err := loadKubeconfig(filepath.Join(m.Root, path))
	if err != nil {
		return time.Time{}
	}

	return expiryOf(client.CertData)
}

// expiryOf returns the expiry of the first certificate in PEM text, or the zero time if there is none.
func expiryOf(text []byte) time.Time {
	block, _ := pem.Decode(text)
	if block == nil {
		return time.Time{}
	}

	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return time.Time{}
	}

	return certificate.NotAfter
}
