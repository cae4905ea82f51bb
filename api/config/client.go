package config

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strconv"
	"strings"

	"antler/api/constants"
)

// Client holds the endpoints and credentials of an API client. `antlerctl gen config` writes admin.yaml and reader.yaml
// in this format.
type Client struct {
	// Cluster is the cluster's name.
	Cluster string `yaml:"cluster"`
	// Endpoints lists the nodes to connect to; at least one is required. They are tried in order until one responds.
	Endpoints []Endpoint `yaml:"endpoints"`
	// CA is the cluster's CA certificate, in PEM format.
	CA string `yaml:"ca"`
	// Cert is the client certificate, in PEM format. Its organization, `antler:admin` or `antler:reader`, sets the
	// client's permissions. It is valid for 1 year by default.
	Cert string `yaml:"cert"`
	// Key is the client's private key, in PEM format.
	Key string `yaml:"key"`
}

// Endpoint is the API address of a node.
type Endpoint struct {
	// Node is the node's name, which its certificate must include.
	Node string `yaml:"node"`
	// Address is `HOST:PORT`, or `vsock:CID` or `vsock:CID:PORT` for a virtual machine on this host, where CID is its
	// `guest-cid`. Nodes listen on port 9440, which is the default for vsock.
	Address string `yaml:"address"`
}

// vsockScheme is the address prefix of a virtual machine on this host.
const vsockScheme = "vsock:"

// Vsock reports whether the address starts with "vsock:", and if so returns its context ID and port.
func (e Endpoint) Vsock() (cid, port uint32, isVsock bool, err error) {
	rest, isVsock := strings.CutPrefix(e.Address, vsockScheme)
	if !isVsock {
		return 0, 0, false, nil
	}

	id, number, given := strings.Cut(rest, ":")
	if !given {
		number = strconv.Itoa(constants.APIPort)
	}

	parsedID, err := strconv.ParseUint(id, 10, 32)
	if err == nil {
		var parsedPort uint64

		parsedPort, err = strconv.ParseUint(number, 10, 32)
		cid, port = uint32(parsedID), uint32(parsedPort)
	}

	if err != nil {
		return 0, 0, true, fmt.Errorf("%s is not vsock:CID or vsock:CID:PORT", e.Address)
	}

	return cid, port, true, nil
}

// NodeMetadataKey is the gRPC metadata key that names the target node of a call. The node that receives the call
// forwards it there.
const NodeMetadataKey = "antler-node"

// LoadClient reads a client configuration.
func LoadClient(path string) (*Client, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read client configuration: %w", err)
	}

	client := &Client{}

	err = Decode(raw, client)
	if err != nil {
		return nil, fmt.Errorf("client configuration %s: %w", path, err)
	}

	if len(client.Endpoints) == 0 {
		return nil, fmt.Errorf("client configuration %s: no endpoints are listed: regenerate it with `antlerctl gen config`", path)
	}

	for i, endpoint := range client.Endpoints {
		if _, _, _, err := endpoint.Vsock(); err != nil {
			return nil, fmt.Errorf("client configuration %s: %s.address: %w", path, index("endpoints", i), err)
		}
	}

	return client, nil
}

// TLSCertificate returns the client's key pair, and a pool that contains only the cluster's CA.
func (c *Client) TLSCertificate() (tls.Certificate, *x509.CertPool, error) {
	return PKI{CA: c.CA, Cert: c.Cert, Key: c.Key}.TLSCertificate()
}
