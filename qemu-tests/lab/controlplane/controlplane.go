// Package controlplane runs an empty Kubernetes control plane on the host's loopback addresses: etcd, an API server, a
// controller manager and a scheduler. Virtual machines reach the API server at Gateway.
package controlplane

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// Gateway is the host's address in QEMU's user-mode network.
const Gateway = "10.0.2.2"

// Options configure a control plane. Bin and Dir are required.
type Options struct {
	// Bin is the directory of the binaries (scripts/build-controlplane). Dir receives all files that they write.
	Bin, Dir string
	// Nodes are the nodes whose kubelets may join, each with its NodeToken.
	Nodes []string
	// DialNode connects to a port of a node, for the API server's requests to its kubelet.
	DialNode func(ctx context.Context, node string, port int) (net.Conn, error)
}

// ControlPlane is a running control plane. Close stops it.
type ControlPlane struct {
	Options

	// Admin is a client with all permissions.
	Admin *kubernetes.Clientset

	port, etcdPort int
	running        []*program
	api            *program
	nodes          *http.Server
}

// startTimeout is how long the control plane may take to become ready.
const startTimeout = 2 * time.Minute

// controllers are the controllers needed for claims, pods, nodes, and the creation and deletion of namespaces.
const controllers = "persistentvolume-binder-controller,persistentvolume-expander-controller," +
	"persistentvolumeclaim-protection-controller,persistentvolume-protection-controller,volumeattributesclass-protection-controller," +
	"ephemeral-volume-controller," +
	"serviceaccount-controller,root-ca-certificate-publisher-controller,namespace-controller,garbage-collector-controller," +
	"node-lifecycle-controller,taint-eviction-controller,pod-garbage-collector-controller," +
	"statefulset-controller,replicaset-controller,deployment-controller"

// Start starts a control plane and returns when the API server is ready. On an error it stops everything that it
// started.
func Start(ctx context.Context, options Options) (*ControlPlane, error) {
	c := &ControlPlane{Options: options}

	if err := c.start(ctx); err != nil {
		err = fmt.Errorf("start a control plane: %w\n%s", err, c.LogTails())
		c.Close()

		return nil, err
	}

	return c, nil
}

func (c *ControlPlane) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()

	ports, err := freePorts(5)
	if err != nil {
		return err
	}

	c.etcdPort, c.port = ports[0], ports[1]
	etcd, peer := "http://"+loopback(c.etcdPort), "http://"+loopback(ports[2])

	if err := c.writeKeys(); err != nil {
		return err
	}

	err = c.run("etcd", "--data-dir="+c.path("etcd"), "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	if err != nil {
		return err
	}

	if err := c.serveNodes(); err != nil {
		return err
	}

	if err := c.StartAPI(); err != nil {
		return err
	}

	if err := c.connect(ctx); err != nil {
		return err
	}

	if err := c.AwaitReady(ctx); err != nil {
		return err
	}

	kubeconfig, err := c.Kubeconfig("manager", adminToken, Host)
	if err != nil {
		return err
	}

	path := c.path("manager.kubeconfig")
	if err := os.WriteFile(path, kubeconfig, 0o600); err != nil {
		return err
	}

	// The rate limits are above the defaults, so that a storm measures Antler and not the controller manager.
	err = c.run("kube-controller-manager", "--kubeconfig="+path, "--leader-elect=false", "--bind-address=127.0.0.1",
		fmt.Sprintf("--secure-port=%d", ports[3]), "--kube-api-qps=200", "--kube-api-burst=400", "--controllers="+controllers,
		"--root-ca-file="+c.path("certs/apiserver.crt"))
	if err != nil {
		return err
	}

	return c.run("kube-scheduler", "--kubeconfig="+path, "--leader-elect=false", "--bind-address=127.0.0.1",
		fmt.Sprintf("--secure-port=%d", ports[4]))
}

// StartAPI starts the API server. AwaitReady waits until it answers.
func (c *ControlPlane) StartAPI() (err error) {
	// The API server puts the advertised address into its self-signed certificate.
	c.api, err = startProgram(c.path("kube-apiserver.log"), c.Dir, filepath.Join(c.Bin, "kube-apiserver"),
		"--etcd-servers=http://"+loopback(c.etcdPort), "--bind-address=127.0.0.1", fmt.Sprintf("--secure-port=%d", c.port),
		"--advertise-address="+Gateway, "--cert-dir="+c.path("certs"), "--endpoint-reconciler-type=none",
		"--service-cluster-ip-range=10.96.0.0/24", "--authorization-mode=Node,RBAC", "--enable-admission-plugins=NodeRestriction", "--allow-privileged",
		"--token-auth-file="+c.path("tokens.csv"), "--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file="+c.path("key.pem"), "--service-account-signing-key-file="+c.path("key.pem"),
		"--egress-selector-config-file="+c.path("egress.yaml"))

	return err
}

// StopAPI stops the API server.
func (c *ControlPlane) StopAPI() { c.api.stop() }

// Close stops all components.
func (c *ControlPlane) Close() {
	if c.api != nil {
		c.api.stop()
	}

	for _, p := range c.running {
		p.stop()
	}

	if c.nodes != nil {
		_ = c.nodes.Close()
	}
}

// LogTails returns the end of each component's log.
func (c *ControlPlane) LogTails() string {
	logs, _ := filepath.Glob(c.path("*.log"))

	var b strings.Builder

	for _, log := range logs {
		fmt.Fprintf(&b, "--- the end of %s\n%s\n", log, tail(log))
	}

	return b.String()
}

func tail(path string) string {
	const most = 4 << 10

	content, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}

	return string(content[max(0, len(content)-most):])
}

func (c *ControlPlane) path(name string) string { return filepath.Join(c.Dir, name) }

const adminToken = "the-test-is-an-administrator"

// NodeToken returns the bearer token of a node's kubelet.
func NodeToken(node string) string { return "the-kubelet-of-" + node }

func (c *ControlPlane) writeKeys() error {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return err
	}

	tokens := adminToken + ",admin,admin,system:masters\n"
	for _, node := range c.Nodes {
		tokens += fmt.Sprintf("%s,system:node:%s,%s,system:nodes\n", NodeToken(node), node, node)
	}

	block := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})

	return errors.Join(os.WriteFile(c.path("key.pem"), block, 0o600), os.WriteFile(c.path("tokens.csv"), []byte(tokens), 0o600))
}

func (c *ControlPlane) run(name string, args ...string) error {
	p, err := startProgram(c.path(name+".log"), c.Dir, filepath.Join(c.Bin, name), args...)
	if err == nil {
		c.running = append(c.running, p)
	}

	return err
}

// AwaitReady waits until the API server reports that it is ready.
func (c *ControlPlane) AwaitReady(ctx context.Context) error {
	return Await(ctx, "the API server is ready", func() error {
		_, err := c.Admin.Discovery().RESTClient().Get().AbsPath("/readyz").DoRaw(ctx)

		return err
	})
}

// Host is the API server's address as seen from the host.
const Host = "127.0.0.1"

// Port returns the API server's port.
func (c *ControlPlane) Port() int { return c.port }

// Kubeconfig returns a self-contained kubeconfig with the token, for use on the host (at is Host) or on a machine
// of a lab (at is the host's address there).
func (c *ControlPlane) Kubeconfig(name, token, at string) ([]byte, error) {
	authority, err := os.ReadFile(c.path("certs/apiserver.crt"))
	if err != nil {
		return nil, err
	}

	config := clientcmdapi.NewConfig()
	config.Clusters["test"] = &clientcmdapi.Cluster{
		Server: fmt.Sprintf("https://%s:%d", at, c.port), CertificateAuthorityData: authority, TLSServerName: "kubernetes.default.svc",
	}

	// The certificate includes the address that virtual machines use.
	if at == Gateway {
		config.Clusters["test"].TLSServerName = ""
	}

	config.AuthInfos[name] = &clientcmdapi.AuthInfo{Token: token}
	config.Contexts["test"] = &clientcmdapi.Context{Cluster: "test", AuthInfo: name}
	config.CurrentContext = "test"

	return clientcmd.Write(*config)
}

// AdminKubeconfig returns a kubeconfig with all permissions, for use on the host.
func (c *ControlPlane) AdminKubeconfig() ([]byte, error) {
	return c.Kubeconfig("admin", adminToken, Host)
}

func (c *ControlPlane) connect(ctx context.Context) error {
	var content []byte

	// The API server generates its certificate at startup.
	err := Await(ctx, "the API server has a certificate", func() (err error) {
		content, err = c.AdminKubeconfig()

		return err
	})
	if err != nil {
		return err
	}

	config, err := clientcmd.RESTConfigFromKubeConfig(content)
	if err != nil {
		return err
	}

	config.QPS, config.Burst = 1000, 1000

	c.Admin, err = kubernetes.NewForConfig(config)

	return err
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

func freePorts(n int) (out []int, err error) {
	for range n {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer listener.Close()

		out = append(out, listener.Addr().(*net.TCPAddr).Port)
	}

	return out, nil
}

// pollInterval is the time between two requests to a server on the host.
const pollInterval = 50 * time.Millisecond

// Await polls check until it returns nil. If ctx is done first, it returns the last error.
func Await(ctx context.Context, what string, check func() error) error {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()

	for {
		err := check()
		if err == nil {
			return nil
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("timed out waiting until %s: %w", what, err)
		case <-ticker.C:
		}
	}
}
