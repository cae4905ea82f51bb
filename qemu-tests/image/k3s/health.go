package main

import (
	"context"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"

	"antler/api/constants"
)

const kubeconfig = `current-context: default
contexts: [{name: default, context: {cluster: default}}]
clusters: [{name: default, cluster: {server: %q, certificate-authority-data: %s}}]
`

// serveHealth serves the health endpoints of kubelet and of the API server, and then writes the files by which antlerd
// finds them: the kubeconfig, and the certificate of a node that has joined.
func serveHealth() error {
	mux := http.NewServeMux()
	mux.HandleFunc("/healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/readyz", func(http.ResponseWriter, *http.Request) {})

	listener, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp", "127.0.0.1:10248")
	if err != nil {
		return err
	}

	go func() { fmt.Println("stand-in:", http.Serve(listener, mux)) }()

	api := httptest.NewTLSServer(mux)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})
	agent := filepath.Join(constants.K3sDataDir, "agent")

	return errors.Join(
		os.WriteFile(constants.K3sKubeconfig, fmt.Appendf(nil, kubeconfig, api.URL, base64.StdEncoding.EncodeToString(certificate)), 0o600),
		os.MkdirAll(agent, 0o700),
		os.WriteFile(filepath.Join(agent, "client-kubelet.crt"), certificate, 0o600),
	)
}
