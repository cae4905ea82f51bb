package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/events"
	"antler/services/health"
)

// Configuration is what is asked of the node about its own.
type Configuration interface {
	// Check returns the whole configuration that the file would become, or what is wrong
	// with it.
	Check(raw []byte) (*config.Config, error)
	// Replace the one with which antlerd starts.
	Replace(raw []byte) error
	// Restart antlerd. What it supervises goes on.
	Restart() error
}

// Configure implements antlerv1.NodeServiceServer.
func (n *nodeService) Configure(ctx context.Context, request *antlerv1.ConfigureRequest) (*antlerv1.ConfigureResponse, error) {
	s := n.server
	if s.options.Configuration == nil {
		return nil, problem(codes.Unimplemented, "NOT_CONFIGURED_HERE", fmt.Sprintf("antlerd has its configuration from the system of %s, and does not change it", s.options.Config.Node.Name),
			"on Talos: `talosctl patch mc`")
	}

	running := s.options.Config

	next, err := s.options.Configuration.Check(request.GetConfig())
	if err != nil {
		return nil, problem(codes.InvalidArgument, "CONFIG_REFUSED", err.Error(), "nothing was changed")
	}

	if next.Node.Name != running.Node.Name || next.Cluster.ID != running.Cluster.ID {
		return nil, problem(codes.InvalidArgument, "CONFIG_REFUSED",
			fmt.Sprintf("this is the configuration of %s of cluster %s, and this node is %s of cluster %s", next.Node.Name, next.Cluster.ID, running.Node.Name, running.Cluster.ID),
			"give each node its own file; nothing was changed")
	}

	if next.PKI.CA != running.PKI.CA {
		return nil, problem(codes.InvalidArgument, "CONFIG_REFUSED", "this configuration is of another certificate authority than the one that all nodes have now, and none would trust this one",
			"make it with the ca.yaml of this cluster; nothing was changed")
	}

	reply := &antlerv1.ConfigureResponse{Node: running.Node.Name, InForce: running.Equal(next), RestartsMachine: running.NeedsRestart(next)}

	status, err := (&clusterService{server: s}).GetStatus(ctx, &antlerv1.GetStatusRequest{})
	if err != nil {
		return nil, err
	}

	reply.Missing = health.NodeProblem(status.GetCluster(), reply.GetNode())

	if reply.GetInForce() || request.GetCheck() {
		return reply, nil
	}

	err = n.mayTake(ctx, next, reply.GetRestartsMachine() && !request.GetForce())
	if err != nil {
		return nil, err
	}

	s.configuring.Lock()
	err = s.options.Configuration.Replace(request.GetConfig())
	s.configuring.Unlock()

	if err != nil {
		return nil, explained(err, "configure "+reply.GetNode())
	}

	s.options.Events.Emit(events.NodeConfigured, 0, CallerFrom(ctx).Name+" gave this node another configuration")

	// It ends when the answer is on its way.
	context.AfterFunc(ctx, func() { n.restartWith(reply.GetRestartsMachine()) })

	return reply, nil
}

// mayTake refuses what would cost more than a person who changes a file has in mind.
func (n *nodeService) mayTake(ctx context.Context, next *config.Config, patient bool) error {
	known, err := n.server.snapshot(ctx)
	if err != nil {
		return explained(err, "configure "+next.Node.Name)
	}

	err = known.keepsReplicas(next)
	if err == nil {
		err = n.keepsVote(ctx, next)
	}

	if err != nil {
		return err
	}

	if !patient {
		return nil
	}

	err = keepsFloatingAddress(n.server.options.Config.Cluster, next.Cluster)
	if err != nil {
		return err
	}

	return n.mayRestart(ctx, "")
}

// keepsFloatingAddress refuses what can't be done in turn: a node looks for the master at one address only, so the first
// one with another would be without it, and the cluster could do without none of the others.
func keepsFloatingAddress(running, next config.Cluster) error {
	// Both were validated.
	from, _ := config.FloatingIPv4(running)
	to, _ := config.FloatingIPv4(next)

	if from == to {
		return nil
	}

	return problem(codes.FailedPrecondition, "FLOATING_ADDRESS_CHANGES",
		fmt.Sprintf("the floating address would be %s instead of %s, and service can't go on while nodes differ in that", to, from),
		"stop what uses volumes, then give all nodes their files at once: `antlerctl node configure --force FILE...`; nothing was changed")
}

// keepsReplicas refuses to forget where the quorum has its replicas.
func (s snapshot) keepsReplicas(next *config.Config) error {
	for _, name := range s.authority.Replicas {
		member, there := next.Cluster.Member(name)
		if there && (name != s.self || member.Has(config.RoleMetadata)) {
			continue
		}

		return problem(codes.FailedPrecondition, "REPLICA_THERE", fmt.Sprintf("the quorum counts on a replica on %s, which has none by this configuration", name),
			"leave that node as it is in this one's file until its replica has moved: `antlerctl replication move`; nothing was changed")
	}

	return nil
}

// keepsVote refuses to have a node forget that it votes while the quorum counts on it.
func (n *nodeService) keepsVote(ctx context.Context, next *config.Config) error {
	if next.Self().Voter() || !n.server.options.Config.Self().Voter() || n.server.options.Voters == nil {
		return nil
	}

	// That this node still has the voters of before is no obstacle: it is given the others' now.
	change, err := n.server.options.Voters.VoterChange(ctx)

	switch {
	case len(change.Voters) == 0:
		return explained(err, "see who votes")
	case !slices.Contains(change.Voters, next.Node.Name):
		return nil
	}

	return problem(codes.FailedPrecondition, "VOTES", next.Node.Name+" votes, and would not by this configuration",
		"give those who go on voting theirs first, and take this vote: `antlerctl voters`; nothing was changed")
}

func (n *nodeService) restartWith(machine bool) {
	err := errors.New("this system has no way to do so")

	switch {
	case !machine:
		err = n.server.options.Configuration.Restart()
	case n.server.options.Systems != nil:
		err = n.server.options.Systems.Restart()
	}

	if err != nil {
		n.server.options.Logger.Error("the new configuration is in force after the next start: restart this machine", zap.Error(err))
	}
}
