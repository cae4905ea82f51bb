package controlplane

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"time"
)

// dialTimeout bounds the setup of a connection to a node.
const dialTimeout = 10 * time.Second

// serveNodes runs the proxy through which the API server reaches the kubelets. The guests' addresses are not routable
// from the host, so the API server requests each connection on a Unix socket with HTTP CONNECT (RFC 9110, 9.3.6).
func (c *ControlPlane) serveNodes() error {
	socket := c.path("nodes.sock")

	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}

	c.nodes = &http.Server{Handler: http.HandlerFunc(c.connectNode), ReadHeaderTimeout: dialTimeout}

	go func() { _ = c.nodes.Serve(listener) }()

	return os.WriteFile(c.path("egress.yaml"), fmt.Appendf(nil, `apiVersion: apiserver.k8s.io/v1beta1
kind: EgressSelectorConfiguration
egressSelections:
- name: cluster
  connection:
    proxyProtocol: HTTPConnect
    transport: {uds: {udsName: %q}}
`, socket), 0o600)
}

func (c *ControlPlane) connectNode(w http.ResponseWriter, r *http.Request) {
	node, service, err := net.SplitHostPort(r.Host)

	port, portErr := strconv.Atoi(service)
	if r.Method != http.MethodConnect || err != nil || portErr != nil || c.DialNode == nil {
		http.Error(w, "only CONNECT to a node's port is served", http.StatusBadRequest)

		return
	}

	upstream, err := c.DialNode(r.Context(), node, port)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)

		return
	}
	defer upstream.Close()

	downstream, buffered, err := w.(http.Hijacker).Hijack()
	if err != nil {
		return
	}
	defer downstream.Close()

	_, err = io.WriteString(downstream, "HTTP/1.1 200 Connected\r\n\r\n")
	if err != nil {
		return
	}

	// When either side closes, close both.
	ended := make(chan struct{}, 2)
	relay := func(to io.Writer, from io.Reader) {
		_, _ = io.Copy(to, from)
		ended <- struct{}{}
	}

	go relay(upstream, buffered)
	go relay(downstream, upstream)

	<-ended
}

// ServeFile serves a file to virtual machines at Gateway and the returned port, until stop is called.
func ServeFile(path string) (port int, stop func(), err error) {
	listener, err := net.Listen("tcp", loopback(0))
	if err != nil {
		return 0, nil, err
	}

	server := &http.Server{ReadHeaderTimeout: dialTimeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, path)
	})}

	go func() { _ = server.Serve(listener) }()

	return listener.Addr().(*net.TCPAddr).Port, func() { _ = server.Close() }, nil
}
