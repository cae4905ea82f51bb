package provisioner

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// Client-side rate limit for the API server. A claim takes five requests, and a busy API server applies its own
// fairness settings, so this limit only guards against a bug in the provisioner.
const (
	requestsPerSecond = 300
	requestBurst      = 500
)

// contentTypeProtobuf is preferred because protobuf is cheaper than JSON on a small node.
const contentTypeProtobuf = "application/vnd.kubernetes.protobuf"

// LoadKubeconfig reads a kubeconfig. It rejects settings that would run a program on the node or send credentials to
// an unverified server.
func LoadKubeconfig(path string) (*rest.Config, error) {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("kubeconfig %s does not exist: run `antlerctl kubeconfig set` with credentials that have the RBAC permissions in deploy/kubernetes", path)
	}

	config, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(
		&clientcmd.ClientConfigLoadingRules{ExplicitPath: path}, &clientcmd.ConfigOverrides{}).ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %s: %w: write a new one", path, err)
	}

	if err := rejectUnsafeConfig(config); err != nil {
		return nil, fmt.Errorf("kubeconfig %s: %w", path, err)
	}

	config.QPS, config.Burst = requestsPerSecond, requestBurst
	config.ContentType, config.AcceptContentTypes = contentTypeProtobuf, contentTypeProtobuf+",application/json"

	return config, nil
}

// rejectUnsafeConfig rejects settings that would run a program on the node or send credentials to an unverified
// server.
func rejectUnsafeConfig(config *rest.Config) error {
	switch {
	case config.ExecProvider != nil:
		return fmt.Errorf("users[].user.exec: would run %.100q on this node: use a client certificate or a token", config.ExecProvider.Command)
	case config.AuthProvider != nil:
		return fmt.Errorf("users[].user.auth-provider: %.100q is not supported: use a client certificate or a token", config.AuthProvider.Name)
	case config.Insecure:
		return errors.New("clusters[].cluster.insecure-skip-tls-verify: would send the credentials to an unverified server: use certificate-authority-data instead")
	}

	return nil
}

// Connect returns API server clients whose write requests fail while checkLease returns an error.
func Connect(config *rest.Config, checkLease func() error) (Clients, error) {
	fenced := rest.CopyConfig(config)
	fenced.Wrap(func(next http.RoundTripper) http.RoundTripper { return fencingTransport{next, checkLease} })

	return newClients(fenced)
}

// fencingTransport blocks write requests when this node has no valid lease, because another node may be active.
type fencingTransport struct {
	next       http.RoundTripper
	checkLease func() error
}

// RoundTrip implements http.RoundTripper.
func (f fencingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodGet {
		if err := f.checkLease(); err != nil {
			if r.Body != nil {
				_ = r.Body.Close()
			}

			return nil, fmt.Errorf("this node is not the active node: %w", err)
		}
	}

	return f.next.RoundTrip(r)
}

// requestTimeout limits a single request to the API server.
const requestTimeout = 10 * time.Second

// Check verifies that the API server responds and that the provisioner may list the kinds that it needs. It lists one
// object of each kind.
func (c Clients) Check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	firstOnly := metav1.ListOptions{Limit: 1}

	_, err := c.Claims(metav1.NamespaceAll).List(ctx, firstOnly)
	if err == nil {
		_, err = c.Volumes.List(ctx, firstOnly)
	}

	if err == nil {
		_, err = c.Classes.List(ctx, firstOnly)
	}

	return err
}
