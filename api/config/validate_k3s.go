package config

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"antler/api/constants"
)

// maxTokenLength is well above the length of any k3s token. Tokens that start with the CA hash have about a hundred
// bytes.
const maxTokenLength = 512

func (c *Config) validateK3s(p *Problems) {
	const path = "node.k3s"

	c.validateK3sServers(p)

	k := c.Node.K3s

	switch k.Role {
	case K3sServer, K3sAgent:
	case "":
		if k != (K3s{}) {
			p.add(path+".role", "is missing", fmt.Sprintf("use %s or %s, or remove the k3s section", K3sServer, K3sAgent))
		}

		return
	default:
		p.add(path+".role", fmt.Sprintf("%q is not a k3s role", k.Role), fmt.Sprintf("use %s or %s", K3sServer, K3sAgent))
	}

	k.validateJoining(p, path, len(c.Cluster.K3sServers) > 0)
	k.validateFiles(p, path)

	if reason := checkToken(k.Token); reason != "" {
		p.add(path+".token", reason, "copy the whole line of "+constants.K3sDataDir+"/server/token from a server, or choose a long random string")
	}
}

func (c *Config) validateK3sServers(p *Problems) {
	const path = "cluster.k3sServers"

	for i, name := range c.Cluster.K3sServers {
		if _, known := c.Cluster.Member(name); !known || slices.Index(c.Cluster.K3sServers, name) != i {
			p.add(index(path, i), fmt.Sprintf("%q is not a node, or is listed twice", name), genHint)
		}
	}

	ownServer := c.Node.K3s.Role == K3sServer && c.Node.K3s.Server == ""
	if len(c.Cluster.K3sServers) > 0 && c.IsEtcdServer() != ownServer {
		p.add(path, "does not match the k3s settings of "+c.Node.Name, genHint)
	}
}

func (k K3s) validateJoining(p *Problems, path string, severalServers bool) {
	if k.Server == "" {
		switch {
		case severalServers && k.Token == "":
			p.add(path+".token", "is required with several servers", "use the same long random string on all nodes")
		case !severalServers && k.Role == K3sAgent:
			p.add(path+".server", "is required for an agent", "use, for example, https://192.168.1.11:6443")
		}

		return
	}

	if reason := checkServerURL(k.Server); reason != "" {
		p.add(path+".server", reason, "use, for example, https://192.168.1.11:6443")
	}

	if k.Token == "" {
		p.add(path+".token", "is required to join a server", "use the server's token")
	}
}

// checkServerURL returns why the URL is invalid, or "". It does not quote a URL that may contain a password.
func checkServerURL(text string) string {
	server, err := url.Parse(text)

	switch {
	case err != nil:
		return "is not a URL"
	case server.User != nil:
		return "contains a user name, which k3s does not use"
	case server.Scheme != "https" || server.Hostname() == "":
		return fmt.Sprintf("%q is not the https URL of a server", text)
	case strings.Trim(server.Path, "/") != "" || server.RawQuery != "" || server.Fragment != "":
		return fmt.Sprintf("%q must contain only a host and a port", text)
	}

	port := server.Port()
	if number, err := strconv.ParseUint(port, 10, 16); port != "" && (err != nil || number == 0) {
		return fmt.Sprintf("%q is not a port", port)
	}

	return ""
}

// checkToken returns why the token is invalid, or "". It never quotes the token.
func checkToken(token string) string {
	if len(token) > maxTokenLength {
		return fmt.Sprintf("is too long for a token (%d bytes)", len(token))
	}

	invalid := func(r rune) bool { return r <= ' ' || r > '~' }
	if strings.ContainsFunc(token, invalid) {
		return "contains spaces or characters other than printable ASCII"
	}

	return ""
}
