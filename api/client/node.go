package client

import (
	"context"
	"encoding/json"

	"google.golang.org/grpc"

	antlerv1 "antler/api/antler/v1"
)

// callNode makes one call to the NodeService of c's node, over a new connection.
func callNode[Request, Reply any](ctx context.Context, c *Client,
	method func(antlerv1.NodeServiceClient, context.Context, Request, ...grpc.CallOption) (*Reply, error), request Request,
) (*Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()

	conn, err := c.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()

	return method(antlerv1.NewNodeServiceClient(conn), ctx, request)
}

// readResource decodes a singleton resource of c's node into spec. It leaves spec unchanged if the node has none.
func (c *Client) readResource(ctx context.Context, kind string, spec any) error {
	reply, err := callNode(ctx, c, antlerv1.NodeServiceClient.GetResources, &antlerv1.GetResourcesRequest{Type: kind})
	if err != nil || len(reply.GetResources()) == 0 {
		return err
	}

	return json.Unmarshal([]byte(reply.GetResources()[0].GetJson()), spec)
}
