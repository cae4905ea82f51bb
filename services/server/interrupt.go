package server

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
)

// interruptWait is what a node gets to end connections: clients wait for it.
const interruptWait = 3 * time.Second

// InterruptChunkAccess implements antlerv1.NodeServiceServer.
func (n *nodeService) InterruptChunkAccess(
	ctx context.Context, request *antlerv1.InterruptChunkAccessRequest,
) (*antlerv1.InterruptChunkAccessResponse, error) {
	if n.server.options.Interrupt == nil {
		return n.UnimplementedNodeServiceServer.InterruptChunkAccess(ctx, request)
	}

	count, err := n.server.options.Interrupt()
	if err != nil {
		return nil, explained(err, "end the connections to the chunkserver")
	}

	return &antlerv1.InterruptChunkAccessResponse{Connections: uint32(count)}, nil
}

// InterruptChunkAccess ends all connections to all chunkservers that clients may be writing
// to. An error says on which node that was not done.
func (s *Server) InterruptChunkAccess(ctx context.Context) error {
	known, err := s.snapshot(ctx)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, interruptWait)
	defer cancel()

	nodes := known.writable()
	failed := make([]error, len(nodes))

	var wait sync.WaitGroup

	for i, node := range nodes {
		wait.Go(func() { failed[i] = s.interrupt(ctx, node) })
	}

	wait.Wait()

	return errors.Join(failed...)
}

func (s *Server) interrupt(ctx context.Context, node string) error {
	if node == s.options.Config.Node.Name {
		_, err := s.options.Interrupt()

		return err
	}

	conn, err := s.peers.to(node)
	if err == nil {
		_, err = antlerv1.NewNodeServiceClient(conn).InterruptChunkAccess(ctx, &antlerv1.InterruptChunkAccessRequest{})
	}

	if err != nil {
		return fmt.Errorf("end the connections to the chunkserver of %s: %w", node, err)
	}

	return nil
}

// writable are the nodes whose chunkserver clients may be writing to: the node is heard of,
// or the master is connected with its chunkserver.
func (s snapshot) writable() []string {
	connected := map[string]bool{}
	for _, server := range s.storage.Chunkservers {
		connected[server.Node] = connected[server.Node] || server.Connected
	}

	var out []string

	for _, member := range s.cluster.With(config.RoleChunkserver) {
		if connected[member.Name] || s.reports[member.Name].Alive {
			out = append(out, member.Name)
		}
	}

	return out
}
