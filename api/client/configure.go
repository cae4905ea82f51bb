package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
)

// ConfigureTimeout is the default timeout for configuring one node.
const ConfigureTimeout = 15 * time.Minute

// healthyTimeout is how long Configure waits for a node to become healthy with its new configuration. Exceeding it is
// not an error, because the node may depend on other nodes getting their configuration first.
const healthyTimeout = time.Minute

// NodeConfig is the configuration file of one node.
type NodeConfig struct {
	Node    string
	Content []byte
}

// ParseNodeConfig parses a node configuration from `antlerctl gen config` to find the node that it is for.
func ParseNodeConfig(content []byte) (NodeConfig, error) {
	cfg, err := config.Load(content)
	if err != nil {
		return NodeConfig{}, err
	}

	if cfg.Node.Name == "" {
		return NodeConfig{}, errors.New("node.name is missing")
	}

	return NodeConfig{Node: cfg.Node.Name, Content: content}, nil
}

// ConfigureResult is the result of configuring one node.
type ConfigureResult struct {
	Node string `json:"node"`
	// Changed is false if the node already had the configuration.
	Changed bool `json:"changed"`
	// Missing is the health condition that the node does not meet, if any. Other nodes may need their configuration
	// first.
	Missing string `json:"missing"`
}

// ConfigureOptions configures [Client.Configure].
type ConfigureOptions struct {
	Options[ConfigureResult]

	// Force reboots a node even if the cluster cannot tolerate its absence.
	Force bool
}

// Configure performs a rolling configuration change: one node at a time in the order of configs, the active node last.
//
// If a change needs a reboot, Configure waits until the cluster can tolerate it. It continues with the next node once
// the node has applied the configuration and is healthy, or at most one minute after it has applied it. It stops at the
// first error. It skips nodes that already have their configuration, so it is safe to repeat.
func (c *Client) Configure(ctx context.Context, configs []NodeConfig, options ConfigureOptions) error {
	cluster, err := options.clusterStatus(ctx, c)
	if err != nil {
		return err
	}

	for _, cfg := range configureOrder(configs, cluster.GetServing().GetNode()) {
		err = c.WithNode(cfg.Node).configureWhenHealthy(ctx, cfg.Content, options)
		if err != nil {
			return fmt.Errorf("%s: %w", cfg.Node, err)
		}
	}

	return nil
}

// configureOrder returns configs with that of the active node last.
func configureOrder(configs []NodeConfig, activeNode string) []NodeConfig {
	var others, active []NodeConfig

	for _, cfg := range configs {
		if cfg.Node == activeNode {
			active = append(active, cfg)
		} else {
			others = append(others, cfg)
		}
	}

	return append(others, active...)
}

func (c *Client) configureWhenHealthy(ctx context.Context, content []byte, options ConfigureOptions) error {
	ctx, cancel := options.withTimeout(ctx, ConfigureTimeout)
	defer cancel()

	return c.retryWhileUnhealthy(ctx, options.progress, func() error { return c.configure(ctx, content, options) })
}

// configure sends the configuration to c's node and waits until the node has applied it.
func (c *Client) configure(ctx context.Context, content []byte, options ConfigureOptions) error {
	if !options.Force {
		if refusal := c.checkChunksForOldNode(ctx); refusal != nil {
			plan, err := c.callConfigure(ctx, &antlerv1.ConfigureRequest{Config: content, Check: true})
			if err != nil || plan.GetRestartsMachine() {
				return cmp.Or(err, refusal)
			}
		}
	}

	reply, err := c.callConfigure(ctx, &antlerv1.ConfigureRequest{Config: content, Force: options.Force})
	if err != nil {
		return err
	}

	if reply.GetInForce() {
		return options.result(ConfigureResult{Node: c.node, Missing: reply.GetMissing()})
	}

	stage := StageRestartingDaemon
	if reply.GetRestartsMachine() {
		stage = StageRebooting
	}

	options.progress(Progress{Stage: stage, Node: c.node})

	reply, err = c.awaitApplied(ctx, content)
	if err != nil {
		return err
	}

	return options.result(ConfigureResult{Node: c.node, Changed: true, Missing: reply.GetMissing()})
}

func (c *Client) callConfigure(ctx context.Context, request *antlerv1.ConfigureRequest) (*antlerv1.ConfigureResponse, error) {
	return callNode(ctx, c, antlerv1.NodeServiceClient.Configure, request)
}

// awaitApplied polls the node until it runs with the configuration, and is healthy or has had healthyTimeout to be so.
func (c *Client) awaitApplied(ctx context.Context, content []byte) (*antlerv1.ConfigureResponse, error) {
	var appliedAt time.Time

	for {
		err := sleep(ctx, c.configurePoll)
		if err != nil {
			return nil, fmt.Errorf("wait for the node to restart with its new configuration: %w: check `antlerctl status`", err)
		}

		reply, err := c.callConfigure(ctx, &antlerv1.ConfigureRequest{Config: content, Check: true})
		if err != nil || !reply.GetInForce() {
			continue // the node is still shutting down or starting
		}

		if appliedAt.IsZero() {
			appliedAt = c.now()
		}

		if reply.GetMissing() == "" || c.now().Sub(appliedAt) > healthyTimeout {
			return reply, nil
		}
	}
}
