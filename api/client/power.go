package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	antlerv1 "antler/api/antler/v1"
)

// PowerTimeout is the default timeout for rebooting or shutting down one node.
const PowerTimeout = 15 * time.Minute

// PowerOptions configures [Client.Reboot] and [Client.Shutdown].
type PowerOptions struct {
	Options[*antlerv1.PowerResponse]

	// DryRun only checks whether the node may stop.
	DryRun bool
	// Force stops a node even if the cluster cannot spare it.
	Force bool
	// Wait waits until the cluster can spare a node, instead of returning an error with [ReasonNotHealthy].
	Wait bool
}

// Reboot reboots the nodes one at a time, the active node last. It continues with the next node once the previous one is
// healthy or, with Force, has booted. It stops at the first error, and rejects unknown names before it reboots any node.
func (c *Client) Reboot(ctx context.Context, nodes []string, options PowerOptions) error {
	cluster, err := options.clusterStatus(ctx, c)
	if err != nil {
		return err
	}

	order := upgradeOrder(cluster)

	for _, node := range nodes {
		if !slices.Contains(order, node) {
			return &UnknownNodeError{Node: node, Known: slices.Sorted(slices.Values(order))}
		}
	}

	for _, node := range order {
		if !slices.Contains(nodes, node) {
			continue
		}

		err = c.WithNode(node).power(ctx, antlerv1.PowerAction_POWER_ACTION_REBOOT, options)
		if err != nil {
			return fmt.Errorf("%s: %w", node, err)
		}
	}

	return nil
}

// Shutdown powers the node off, and waits until its antlerd has stopped.
func (c *Client) Shutdown(ctx context.Context, node string, options PowerOptions) error {
	if node == "" {
		return errors.New("shut down: no node name given")
	}

	err := c.WithNode(node).power(ctx, antlerv1.PowerAction_POWER_ACTION_SHUTDOWN, options)
	if err != nil {
		return fmt.Errorf("%s: %w", node, err)
	}

	return nil
}

func (c *Client) power(ctx context.Context, action antlerv1.PowerAction, options PowerOptions) error {
	ctx, cancel := options.withTimeout(ctx, PowerTimeout)
	defer cancel()

	var reply *antlerv1.PowerResponse

	request := func() (err error) {
		reply, err = callNode(ctx, c, antlerv1.NodeServiceClient.Power, &antlerv1.PowerRequest{Action: action, Apply: !options.DryRun, Force: options.Force})

		return err
	}

	var err error
	if options.Wait {
		err = c.retryWhileUnhealthy(ctx, options.progress, request)
	} else {
		err = request()
	}

	switch {
	case err != nil || options.DryRun:
	case action == antlerv1.PowerAction_POWER_ACTION_REBOOT:
		options.progress(Progress{Stage: StageRebooting, Node: c.node, Detail: strings.Join(reply.GetEffects(), "; ")})
		err = c.awaitReboot(ctx, reply.GetBootId(), options)
	default:
		options.progress(Progress{Stage: StageShuttingDown, Node: c.node})
		err = c.AwaitStopped(ctx, c.node)
	}

	if err != nil {
		return err
	}

	return options.result(reply)
}

// awaitReboot polls c's node until it has rebooted and, without Force, is healthy.
func (c *Client) awaitReboot(ctx context.Context, oldBootID string, options PowerOptions) error {
	for missing := "it has not booted"; ; {
		if err := sleep(ctx, c.configurePoll); err != nil {
			return fmt.Errorf("wait for the node to rejoin: %w: %s: check `antlerctl status`", err, missing)
		}

		system, err := c.system(ctx)
		if err != nil || system.GetBootId() == oldBootID {
			continue // the node is still shutting down or booting
		}

		if options.Force {
			return nil
		}

		// A failed call lists no nodes, and is repeated.
		list, _ := callNode(ctx, c, antlerv1.NodeServiceClient.ListNodes, &antlerv1.ListNodesRequest{})

		for _, node := range list.GetNodes() {
			if node.GetStatus().GetName() != c.node || node.GetMissing() == missing {
				continue
			}

			if missing = node.GetMissing(); missing == "" {
				return nil
			}

			options.progress(Progress{Stage: StageRejoining, Node: c.node, Detail: missing})
		}
	}
}

// AwaitStopped waits until the antlerd of a node that is shutting down no longer responds. The machine powers off after
// it has stopped the MooseFS processes, which cannot be observed.
func (c *Client) AwaitStopped(ctx context.Context, node string) error {
	for {
		if _, err := callNode(ctx, c.WithNode(node), antlerv1.NodeServiceClient.ListServices, &antlerv1.ListServicesRequest{}); err != nil {
			return ctx.Err()
		}

		if err := sleep(ctx, c.configurePoll); err != nil {
			return fmt.Errorf("wait for %s to stop: %w: check its console", node, err)
		}
	}
}
