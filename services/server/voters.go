package server

import (
	"context"
	"errors"
	"fmt"
	"strings"

	antlerv1 "antler/api/antler/v1"
	"antler/api/events"
	"antler/services/authority"
	"antler/services/authority/fsm"
)

// ChangeVoters implements antlerv1.ClusterServiceServer.
func (c *clusterService) ChangeVoters(ctx context.Context, request *antlerv1.ChangeVotersRequest) (*antlerv1.ChangeVotersResponse, error) {
	s := c.server
	if s.options.Voters == nil {
		return c.UnimplementedClusterServiceServer.ChangeVoters(ctx, request)
	}

	if request.GetApply() && strings.TrimSpace(request.GetReason()) == "" {
		return nil, badField("reason", "is missing: it is kept in the cluster's record")
	}

	if !request.GetApply() {
		change, err := s.options.Voters.VoterChange(ctx)
		reply := changedVoters(change)

		if rejection := (*fsm.Rejection)(nil); errors.As(err, &rejection) && rejection.Code == fsm.ErrCannotChangeVoters {
			reply.Refused = rejection.Detail

			return reply, nil
		}

		if err != nil {
			return nil, explained(err, "")
		}

		reply.Done = len(change.Join)+len(change.Leave) == 0

		return reply, nil
	}

	who := CallerFrom(ctx).Name

	change, err := s.options.Voters.ChangeVoters(ctx, who, request.GetReason())
	if err != nil {
		return nil, explained(err, "")
	}

	if len(change.Join)+len(change.Leave) > 0 {
		s.options.Events.Emit(events.AuthorityVotersChanged, 0,
			fmt.Sprintf("%s vote now; joined: %s; left: %s; by %s: %s", listed(change.Voters), listed(change.Join), listed(change.Leave), who, request.GetReason()))
	}

	reply := changedVoters(change)
	reply.Done = true

	return reply, nil
}

func changedVoters(change authority.VoterChange) *antlerv1.ChangeVotersResponse {
	return &antlerv1.ChangeVotersResponse{Voters: change.Voters, Join: change.Join, Leave: change.Leave}
}

func listed(names []string) string {
	if len(names) == 0 {
		return "nobody"
	}

	return strings.Join(names, ", ")
}
