package server

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/resources"
)

// holdsReplica: the quorum knows who does; before there is a record, the configuration
// says who is going to.
func (s snapshot) holdsReplica(member config.Member) bool {
	if len(s.authority.Replicas) == 0 {
		return member.Has(config.RoleMetadata)
	}

	return slices.Contains(s.authority.Replicas, member.Name)
}

// holders of a replica, in the order of the configuration.
func (s snapshot) holders() []config.Member {
	return slices.DeleteFunc(slices.Clone(s.cluster.Nodes), func(m config.Member) bool { return !s.holdsReplica(m) })
}

// configuredReplicas are the nodes that are to have one by the configuration, sorted.
func (s snapshot) configuredReplicas() []string { return namesOf(s.cluster.With(config.RoleMetadata)) }

func namesOf(members []config.Member) []string {
	names := make([]string, 0, len(members))
	for _, m := range members {
		names = append(names, m.Name)
	}

	slices.Sort(names)

	return names
}

// MoveReplica implements antlerv1.ClusterServiceServer. The node that serves carries it
// out: its configuration counts, since it has to know the new one's address.
func (c *clusterService) MoveReplica(ctx context.Context, request *antlerv1.MoveReplicaRequest) (*antlerv1.MoveReplicaResponse, error) {
	s := c.server
	if s.options.Authority == nil {
		return c.UnimplementedClusterServiceServer.MoveReplica(ctx, request)
	}

	if request.GetApply() && strings.TrimSpace(request.GetReason()) == "" {
		return nil, badField("reason", "is missing: it is kept in the cluster's record")
	}

	known, err := s.snapshot(ctx)
	if err != nil {
		return nil, explained(err, "move a replica")
	}

	reply := known.replicaMove()
	if reply.GetDone() {
		return reply, nil
	}

	reply.Refused = known.moveRefused(reply)
	if reply.GetRefused() == "" {
		reply.Refused, err = s.unfitFor(ctx, known.reports[reply.GetTo()].Report.Replica.Size)
	}

	if err != nil || !request.GetApply() {
		return reply, explained(err, "move a replica")
	}

	if reply.GetRefused() != "" {
		return nil, problem(codes.FailedPrecondition, "CANNOT_MOVE_REPLICA", "move a replica: "+reply.GetRefused(), "nothing was changed")
	}

	err = s.options.Authority.MoveReplica(ctx, reply.GetFrom(), reply.GetTo(), CallerFrom(ctx).Name, request.GetReason())
	if err != nil {
		return nil, explained(err, "move a replica")
	}

	reply.Replicas, reply.Done = known.configuredReplicas(), true

	return reply, nil
}

// replicaMove says what would be done to have the replicas where they are configured.
func (s snapshot) replicaMove() *antlerv1.MoveReplicaResponse {
	configured := s.configuredReplicas()
	reply := &antlerv1.MoveReplicaResponse{Replicas: s.authority.Replicas, Node: s.self}
	without := func(all, some []string) string {
		return strings.Join(slices.DeleteFunc(slices.Clone(all), func(n string) bool { return slices.Contains(some, n) }), ", ")
	}

	reply.From, reply.To = without(reply.GetReplicas(), configured), without(configured, reply.GetReplicas())
	reply.Done = reply.GetFrom() == "" && reply.GetTo() == ""

	return reply
}

// moveRefused says why that can't be done now, or "".
func (s snapshot) moveRefused(move *antlerv1.MoveReplicaResponse) string {
	to, serving, configured := s.reports[move.GetTo()], s.serving(), s.configuredReplicas()

	switch {
	case len(s.authority.Replicas) != len(configured) || strings.Contains(move.GetTo(), ","):
		return fmt.Sprintf("of the two replicas one can move at a time, to another node: they are on %s, and configured on %s",
			strings.Join(s.authority.Replicas, " and "), strings.Join(configured, " and "))
	case serving == move.GetFrom():
		return fmt.Sprintf("%s serves from its replica: have the other one serve first (`antlerctl switchover`)", serving)
	case !to.Alive:
		return move.GetTo() + " was not heard of lately: start it with its new configuration"
	case to.Report.Replica.Phase != string(resources.ReplicaPhaseBlank):
		return fmt.Sprintf("%s has no blank device for it (%s): start it with its new configuration and a blank disk",
			move.GetTo(), orNone(strings.TrimSpace(to.Report.Replica.Phase+" "+to.Report.Replica.Error)))
	case s.anotherVersion() != "":
		return s.anotherVersion()
	}

	return ""
}

// anotherVersion names a voter that may not know what a move is: its record would differ from
// then on.
func (s snapshot) anotherVersion() string {
	own := s.reports[s.self].Report.Version

	for _, voter := range s.cluster.Voters() {
		if theirs := s.reports[voter.Name]; !theirs.Alive || theirs.Report.Version != own {
			return fmt.Sprintf("%s must be there and run the same version as %s, as all voters", voter.Name, s.self)
		}
	}

	return ""
}

// unfitFor says why this node's replica can't fill one on a device of the size in bytes, or "".
func (s *Server) unfitFor(ctx context.Context, size int64) (string, error) {
	own, err := resources.Spec[*resources.ReplicaStatus](ctx, s.options.State, resources.ReplicaStatusID)
	if err != nil || own == nil || own.Backing == "" {
		return "", err
	}

	if own.Version == resources.DRBD9 {
		return "DRBD 9 remembers its peers by numbers, and moving a replica was never tried with it", nil
	}

	needed, err := config.Machine{}.DeviceSize(own.Backing)
	if err != nil || size >= needed {
		return "", err
	}

	return fmt.Sprintf("its device has %d MiB, and must have %d at least, as %s has on %s", size>>20, (needed+1<<20-1)>>20, own.Backing, s.options.Config.Node.Name), nil
}
