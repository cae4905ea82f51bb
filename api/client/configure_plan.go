package client

import (
	"context"

	antlerv1 "antler/api/antler/v1"
)

// PlanConfigure asks the node what applying cfg would do, and changes nothing. Every released antlerd honors the check
// flag, but the first release reports neither the changed settings nor a refusal that depends on the cluster's state.
func (c *Client) PlanConfigure(ctx context.Context, cfg NodeConfig, force bool) (*antlerv1.ConfigureResponse, error) {
	return c.WithNode(cfg.Node).callConfigure(ctx, &antlerv1.ConfigureRequest{Config: cfg.Content, Check: true, Force: force})
}
