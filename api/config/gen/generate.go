package gen

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"

	"antler/api/config"
	"antler/api/constants"
)

// Files holds everything that is generated for a cluster.
type Files struct {
	// Secrets is the content of SecretsFile.
	Secrets *Secrets
	// Nodes holds the node configurations, in the order of the cluster file.
	Nodes []*config.Config
	// Admin is the client configuration with full access.
	Admin *config.Client
	// Reader is the client configuration with read-only access.
	Reader *config.Client
	// TalosVersion selects the format of the Talos patches. The caller sets it; the default is Talos113.
	TalosVersion TalosVersion
}

// Generate builds and validates all files of a cluster. It returns all validation errors at once, as config.Problems
// with the paths and lines of the cluster file.
func Generate(file *ClusterFile, secrets *Secrets, now time.Time) (*Files, error) {
	members := file.members()

	cluster := config.Cluster{
		Name:              file.Name,
		ID:                secrets.ID,
		Nodes:             members,
		Floating:          file.Floating,
		Networks:          file.networks(),
		Storage:           file.storage(members),
		Metadata:          file.Metadata,
		Kubernetes:        file.Kubernetes,
		K3sServers:        file.k3sServers(),
		Password:          secrets.Password,
		AdminPassword:     secrets.AdminPassword,
		ChunkserverSecret: secrets.ChunkserverSecret,
	}

	nodes, err := nodeConfigs(file, cluster, secrets, now)
	if err != nil {
		return nil, err
	}

	err = validate(nodes, now)
	if problems := (config.Problems{}); errors.As(err, &problems) {
		return nil, file.source.Locate(problems.Causes())
	}

	if err != nil {
		return nil, err
	}

	updated := *secrets
	updated.Endpoints = endpoints(members)
	files := &Files{Secrets: &updated, Nodes: nodes}

	files.Admin, err = updated.Client("admin", config.OrganizationAdmin, now, 0)
	if err != nil {
		return nil, err
	}

	files.Reader, err = updated.Client("reader", config.OrganizationReader, now, 0)
	if err != nil {
		return nil, err
	}

	return files, nil
}

func nodeConfigs(file *ClusterFile, cluster config.Cluster, secrets *Secrets, now time.Time) ([]*config.Config, error) {
	ca, err := LoadCA(secrets.CACert, secrets.CAKey)
	if err != nil {
		return nil, err
	}

	if now.After(ca.cert.NotAfter) {
		return nil, fmt.Errorf("the cluster's CA expired on %s: create a new CA with --force, copy the cluster's current id into the new ca.yaml, rerun this command without --force, and copy each node's new file to its card, together with an empty antler-force.txt",
			ca.cert.NotAfter.UTC().Format(time.DateOnly))
	}

	out := make([]*config.Config, 0, len(file.Nodes))

	for i, n := range file.Nodes {
		pki, err := ca.IssueNode(cluster.Nodes[i], cluster, now)
		// A certificate cannot hold a name outside ASCII. Validation reports the name.
		if err != nil && !strings.ContainsFunc(n.Name, func(r rune) bool { return r > unicode.MaxASCII }) {
			return nil, err
		}

		out = append(out, &config.Config{
			Version: 1,
			Cluster: cluster,
			Node:    config.Node{Name: n.Name, Replica: n.Replica, Chunks: n.Chunks, Network: n.Network, USB: n.USB, K3s: n.K3s, Debug: n.Debug},
			PKI:     pki,
		})
	}

	return out, nil
}

func endpoints(members []config.Member) []config.Endpoint {
	out := make([]config.Endpoint, 0, len(members))

	for _, m := range members {
		out = append(out, config.Endpoint{Node: m.Name, Address: netip.AddrPortFrom(m.Address, constants.APIPort).String()})
	}

	return out
}

// reservedNames returns the names that nodes cannot have, because other generated files use them.
func reservedNames() []string { return []string{"ca", "admin", "reader"} }

// validate collects the problems of all nodes, with the paths of the cluster file.
func validate(nodes []*config.Config, now time.Time) error {
	var all config.Problems

	seen := map[config.Problem]bool{}

	if len(nodes) == 0 {
		all = append(all, config.Problem{Path: "nodes", Reason: "is empty", Hint: "add at least one node"})
	}

	for i, node := range nodes {
		if len(all) > config.MaxListLength {
			break
		}

		if slices.Contains(reservedNames(), node.Node.Name) {
			all = append(all, config.Problem{
				Path:   fmt.Sprintf("nodes[%d].name", i),
				Reason: fmt.Sprintf("%s.yaml is reserved for another generated file", node.Node.Name),
				Hint:   "choose another name",
			})
		}

		err := node.ValidateNew(now)
		if err == nil {
			continue
		}

		var problems config.Problems
		if !errors.As(err, &problems) {
			return err
		}

		for _, problem := range problems {
			// The certificates were just issued, so a problem with them follows from an invalid name or address, which
			// is reported separately.
			if strings.HasPrefix(problem.Path, "pki.") && len(problems)+len(all) > 1 {
				continue
			}

			toClusterFilePaths(&problem, i)

			if !seen[problem] {
				seen[problem] = true
				all = append(all, problem)
			}
		}
	}

	if len(all) == 0 {
		all = checkK3s(nodes)
	}

	if len(all) == 0 {
		return nil
	}

	return all
}

// toClusterFilePaths rewrites the paths in a problem of the i-th node's configuration to those of the cluster file.
func toClusterFilePaths(problem *config.Problem, i int) {
	if own, found := strings.CutPrefix(problem.Path, "node."); found {
		problem.Path = fmt.Sprintf("nodes[%d].%s", i, own)
	}

	problem.Path = strings.TrimPrefix(problem.Path, "cluster.")
	problem.Reason = strings.ReplaceAll(problem.Reason, "cluster.n", "n")
	problem.Reason = strings.ReplaceAll(problem.Reason, "node.replica", fmt.Sprintf("nodes[%d].replica", i))
}
