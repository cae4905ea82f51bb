package server

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/services/health"
	"antler/services/operations/apierror"
)

// interruptTimeout is the time that a node has to reset its connections. Clients are blocked meanwhile.
const interruptTimeout = 3 * time.Second

// InterruptChunkAccess implements antlerv1.NodeServiceServer.
func (n *nodeService) InterruptChunkAccess(
	ctx context.Context, request *antlerv1.InterruptChunkAccessRequest,
) (*antlerv1.InterruptChunkAccessResponse, error) {
	if n.server.options.Interrupt == nil {
		return n.UnimplementedNodeServiceServer.InterruptChunkAccess(ctx, request)
	}

	count, err := n.server.options.Interrupt()
	if err != nil {
		return nil, apierror.Wrap(err, "reset the connections to the chunkserver")
	}

	return &antlerv1.InterruptChunkAccessResponse{Connections: uint32(count)}, nil
}

// InterruptChunkAccess resets the connections to every chunkserver that clients may be writing to. It is a step in
// quiescing clients for a snapshot. An error names each node on which it failed.
func (s *Server) InterruptChunkAccess(ctx context.Context) error {
	view, err := s.observer.View(ctx)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, interruptTimeout)
	defer cancel()

	nodes := writableChunkservers(view)
	errs := make([]error, len(nodes))

	var group sync.WaitGroup

	for i, node := range nodes {
		group.Go(func() { errs[i] = s.interrupt(ctx, node) })
	}

	group.Wait()

	return errors.Join(errs...)
}

func (s *Server) interrupt(ctx context.Context, node string) error {
	if node == s.options.Config.Node.Name {
		_, err := s.options.Interrupt()

		return err
	}

	conn, err := s.peers.conn(node)
	if err == nil {
		_, err = antlerv1.NewNodeServiceClient(conn).InterruptChunkAccess(ctx, &antlerv1.InterruptChunkAccessRequest{})
	}

	if err != nil {
		return fmt.Errorf("reset the connections to the chunkserver on %s: %w", node, err)
	}

	return nil
}

// writableChunkservers returns the nodes whose chunkserver clients may be writing to: those that are reachable, and those
// whose chunkserver is connected to the master.
func writableChunkservers(view health.View) []string {
	connected := view.ChunkserverConnections()

	var out []string

	for _, member := range view.Cluster.WithRole(config.RoleChunkserver) {
		if connected[member.Name] || view.Reports[member.Name].Alive {
			out = append(out, member.Name)
		}
	}

	return out
}
