package config

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"unicode"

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
	Address string `yaml:"address" form:"word"`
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
	raw, err := ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read client configuration: %w", err)
	}

	client, err := ParseClient(raw)
	if err != nil {
		return nil, fmt.Errorf("client configuration %s: %w", path, err)
	}

	return client, nil
}

// ParseClient decodes a client configuration. An endpoint without a port gets the API's.
func ParseClient(raw []byte) (*Client, error) {
	client := &Client{}

	source, err := Read(raw, client)
	if err != nil {
		return nil, err
	}

	var problems Problems

	if strings.ContainsFunc(client.Cluster, unicode.IsControl) {
		problems.add("cluster", quote(client.Cluster)+" is not a valid name", nameHint)
	}

	if len(client.Endpoints) == 0 {
		problems.add("", "no endpoints are listed", "regenerate it with `antlerctl gen config`")
	}

	for i := range client.Endpoints {
		client.Endpoints[i].complete(&problems, index("endpoints", i))
	}

	if len(problems) > 0 {
		return nil, source.Locate(problems)
	}

	return client, nil
}

// complete checks the endpoint and adds the default port.
func (e *Endpoint) complete(p *Problems, path string) {
	if strings.ContainsFunc(e.Node, unicode.IsControl) {
		p.add(path+".node", quote(e.Node)+" is not a valid name", nameHint)
	}

	if _, _, isVsock, err := e.Vsock(); isVsock {
		if err != nil {
			p.add(path+".address", err.Error(), "")
		}

		return
	}

	if strings.HasPrefix(e.Address, "unix:") && !strings.ContainsFunc(e.Address, unicode.IsControl) {
		return
	}

	if _, err := netip.ParseAddr(e.Address); err == nil || e.Address != "" && !strings.Contains(e.Address, ":") {
		e.Address = net.JoinHostPort(e.Address, strconv.Itoa(constants.APIPort))
	}

	host, port, err := net.SplitHostPort(e.Address)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}

	if err != nil || strings.ContainsAny(host, "/ ") || strings.ContainsFunc(host, unicode.IsControl) {
		p.add(path+".address", quote(e.Address)+" is not HOST:PORT", fmt.Sprintf("write, for example, 192.168.1.11:%d", constants.APIPort))
	}
}

// TLSCertificate returns the client's key pair, and a pool that contains only the cluster's CA.
func (c *Client) TLSCertificate() (tls.Certificate, *x509.CertPool, error) {
	return PKI{CA: c.CA, Cert: c.Cert, Key: c.Key}.TLSCertificate()
}
