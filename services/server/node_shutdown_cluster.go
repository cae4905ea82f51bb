package server

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/reasons"
	"antler/services/host/wait"
	"antler/services/operations/apierror"
)

const (
	// peerPowerTimeout is the time that another node has to respond to a power request.
	peerPowerTimeout = 8 * time.Second
	// masterStopTimeout is how long a node keeps its vote and its chunkserver available to a master that is stopping.
	masterStopTimeout = time.Minute
	// quorumGoneAfter is the time without a leader after which the other voters must be off. An election is shorter.
	quorumGoneAfter = 5 * time.Second
	masterStopPoll  = 100 * time.Millisecond
)

// ShutdownCluster implements antlerv1.NodeServiceServer.
func (n *nodeService) ShutdownCluster(ctx context.Context, request *antlerv1.ShutdownClusterRequest) (*antlerv1.ShutdownClusterResponse, error) {
	s := n.server

	if err := s.checkPowerControl(); err != nil {
		return nil, err
	}

	reply, err := s.planClusterShutdown(ctx, request.GetForce())
	if err != nil || !request.GetApply() {
		return reply, err
	}

	view, err := s.observer.View(ctx)
	if err != nil {
		return nil, apierror.Wrap(err, "shut down the cluster")
	}

	// A caller that disconnects must not leave half of the cluster running.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()

	// The standbys leave first, so that none of them takes over.
	standbys := slices.DeleteFunc(slices.Clone(reply.Nodes), func(node string) bool { return node == view.Authority.Holder })
	active := slices.DeleteFunc(slices.Clone(reply.Nodes), func(node string) bool { return node != view.Authority.Holder })

	var failed []string

	for _, nodes := range [][]string{standbys, active} {
		for _, result := range s.powerAll(ctx, nodes, &antlerv1.PowerRequest{Action: actionClusterShutdown, Apply: true, Force: true}) {
			if result.err != nil {
				failed = append(failed, result.node+": "+status.Convert(result.err).Message())
			}
		}
	}

	if len(failed) > 0 {
		return nil, apierror.New(codes.Unavailable, reasons.NodeUnreachable,
			"the cluster is shutting down, but these nodes may stay on: "+strings.Join(failed, "; "), "use `antlerctl node shutdown NODE --force` for each")
	}

	reply.Begun = true

	return reply, nil
}

// planClusterShutdown performs a dry run on every node.
func (s *Server) planClusterShutdown(ctx context.Context, force bool) (*antlerv1.ShutdownClusterResponse, error) {
	var nodes []string
	for _, member := range s.options.Config.Cluster.Nodes {
		nodes = append(nodes, member.Name)
	}

	plan := &antlerv1.ShutdownClusterResponse{Effects: []string{"all volumes are unavailable, also to outside clients, until the nodes are powered on again"}}

	for _, result := range s.powerAll(ctx, nodes, &antlerv1.PowerRequest{Action: actionClusterShutdown, Force: force}) {
		cause := fmt.Sprintf("%s cannot be shut down: %s", result.node, status.Convert(result.err).Message())

		switch {
		case result.err == nil:
			plan.Nodes = append(plan.Nodes, result.node)
			plan.Effects = append(plan.Effects, slices.DeleteFunc(result.effects, func(e string) bool { return slices.Contains(plan.Effects, e) })...)
		case force:
			plan.Effects = append(plan.Effects, cause)
		case status.Code(result.err) == codes.FailedPrecondition:
			return nil, result.err
		default:
			return nil, apierror.Precondition(reasons.NotHealthy, cause, "use --force to shut down the other nodes; nothing was changed")
		}
	}

	// After a cancellation, a forced plan would omit the nodes that had yet to respond.
	return plan, apierror.Wrap(ctx.Err(), "check the nodes")
}

type powerResult struct {
	node    string
	effects []string
	err     error
}

// powerAll sends the request to the nodes concurrently.
func (s *Server) powerAll(ctx context.Context, nodes []string, request *antlerv1.PowerRequest) []powerResult {
	results := make([]powerResult, len(nodes))

	var group sync.WaitGroup

	for i, node := range nodes {
		group.Go(func() {
			reply, err := s.powerNode(ctx, node, request)
			results[i] = powerResult{node, reply.GetEffects(), err}
		})
	}

	group.Wait()

	return results
}

func (s *Server) powerNode(ctx context.Context, node string, request *antlerv1.PowerRequest) (*antlerv1.PowerResponse, error) {
	if node == s.options.Config.Node.Name {
		return s.power(ctx, request)
	}

	conn, err := s.peers.conn(node)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(onBehalfOfCaller(ctx), peerPowerTimeout)
	defer cancel()

	return antlerv1.NewNodeServiceClient(conn).Power(ctx, request)
}

// powerOffAfterMaster powers the machine off once the active node has released its epoch. The master therefore stops
// with its quorum, its replicas and its chunkservers intact, and no replica or chunk falls behind.
func (s *Server) powerOffAfterMaster(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, masterStopTimeout)
	defer cancel()

	for lastQuorum := time.Now(); time.Since(lastQuorum) < quorumGoneAfter && wait.Sleep(ctx, masterStopPoll) == nil; {
		view, err := s.observer.View(ctx)
		if err != nil || view.Authority.Holder == "" {
			break
		}

		if view.Authority.HaveQuorum {
			lastQuorum = time.Now()
		}
	}

	if err := s.options.Power.Off(); err != nil {
		s.options.Logger.Error("cannot complete the shutdown of the cluster: power this machine off", zap.Error(err))
	}
}
