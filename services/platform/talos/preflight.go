package talos

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"antler/api/config"
)

// Preflight compares the configuration with Talos's view of the node, before anything on the node is changed.
type Preflight struct {
	Machine Machine
	// Path is the file to which the devices reserved by Talos are written for antlerd.
	Path   string
	Logger *zap.Logger
	// Timeout is how long a booting node may take to get its host name and addresses. Interval is the time between
	// queries, and QueryTimeout limits each query.
	Timeout, Interval, QueryTimeout time.Duration
}

// Timing of the preflight check. An active node already has its host name and addresses, so it never waits.
const (
	PreflightTimeout = 10 * time.Second
	QueryInterval    = time.Second
	QueryTimeout     = 3 * time.Second
)

// Run returns the mismatches that remain after Timeout, as config.Problems. Information that Talos does not provide
// never prevents a node from starting.
func (p Preflight) Run(ctx context.Context, cfg *config.Config) error {
	deadline, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()

	ticker := time.NewTicker(p.Interval)
	defer ticker.Stop()

	for {
		facts, err := p.query(ctx)
		if err != nil {
			p.Logger.Warn("cannot compare the node's host name, addresses and disks with the configuration", zap.Error(err))

			return nil
		}

		err = facts.Compare(cfg)
		if err == nil && facts.Hostname != "" && len(facts.Addresses) > 0 {
			return p.recordDevices(facts)
		}

		select {
		case <-ticker.C:
			continue
		case <-deadline.Done():
		}

		if err != nil {
			return err
		}

		p.Logger.Warn("the node has no host name or no address yet; starting with the configuration as it is")

		return p.recordDevices(facts)
	}
}

func (p Preflight) query(ctx context.Context) (Facts, error) {
	ctx, cancel := context.WithTimeout(ctx, p.QueryTimeout)
	defer cancel()

	return p.Machine.Facts(ctx)
}

func (p Preflight) recordDevices(facts Facts) error {
	err := facts.Reserved.write(p.Path)
	if err != nil {
		p.Logger.Warn("cannot record the devices reserved by Talos; they will be rejected only by their content", zap.Error(err))
	}

	return nil
}

const otherNodeHint = "apply the NODE.talos-service.yaml that was generated for this node"

// Compare returns config.Problems if the configuration belongs to another node.
func (f Facts) Compare(cfg *config.Config) error {
	var problems config.Problems

	if f.Hostname != "" && !f.hasName(cfg.Node.Name) {
		problems = append(problems, config.Problem{
			Path: "node.name", Reason: fmt.Sprintf("%s does not match the Talos host name %s", cfg.Node.Name, f.Hostname),
			Hint: otherNodeHint + ", or correct hostname in its machine configuration",
		})
	}

	own := slices.IndexFunc(cfg.Cluster.Nodes, func(m config.Member) bool { return m.Name == cfg.Node.Name })
	if own >= 0 && len(f.Addresses) > 0 && !slices.Contains(f.Addresses, cfg.Cluster.Nodes[own].Address) {
		problems = append(problems, config.Problem{
			Path:   fmt.Sprintf("cluster.nodes[%d].address", own),
			Reason: fmt.Sprintf("%s is not among the node's addresses in Talos, %v", cfg.Cluster.Nodes[own].Address, f.Addresses),
			Hint:   otherNodeHint + ", or correct the network in its machine configuration",
		})
	}

	if len(problems) == 0 {
		return nil
	}

	return problems
}

// hasName reports whether name is the node's host name, with or without the domain.
func (f Facts) hasName(name string) bool {
	return strings.EqualFold(name, f.Hostname) || strings.EqualFold(name, f.Hostname+"."+f.Domainname)
}
