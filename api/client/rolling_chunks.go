package client

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
)

// checkChunksForOldNode refuses a restart that could make chunks unavailable, on behalf of a node of the first release.
// A node that has ListNodes checks that itself.
func (c *Client) checkChunksForOldNode(ctx context.Context) error {
	_, err := callNode(ctx, c, antlerv1.NodeServiceClient.ListNodes, &antlerv1.ListNodesRequest{})
	if status.Code(err) != codes.Unimplemented {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()

	cluster, err := c.Status(ctx)
	if err != nil {
		return err
	}

	hasChunks := slices.ContainsFunc(cluster.GetNodes(), func(node *antlerv1.NodeStatus) bool {
		return node.GetName() == c.node && slices.Contains(node.GetRoles(), string(config.RoleChunkserver))
	})
	if !hasChunks || cluster.GetSpace().GetChunkserversExpected() < 2 {
		return nil
	}

	var storage struct {
		Endangered uint64 `json:"endangered"`
		Settled    bool   `json:"settled"`
		Error      string `json:"error"`
	}

	switch err := c.WithNode(cluster.GetServing().GetNode()).readResource(ctx, "moosefs", &storage); {
	case err != nil:
		return restartRefusal("the copies of the chunks cannot be counted: " + DecodeError(err).Message)
	case !storage.Settled || storage.Error != "":
		return restartRefusal("no master has counted the copies of the chunks yet")
	case storage.Endangered > 0:
		return restartRefusal(fmt.Sprintf("chunks with only one of several copies: %d", storage.Endangered))
	default:
		return nil
	}
}

// restartRefusal returns the error with which a node refuses to restart.
func restartRefusal(cause string) error {
	refusal, err := status.New(codes.FailedPrecondition, "this node cannot restart now: "+cause).WithDetails(&errdetails.ErrorInfo{Reason: ReasonNotHealthy})
	if err != nil {
		return err
	}

	return refusal.Err()
}
