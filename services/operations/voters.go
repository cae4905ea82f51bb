package operations

import (
	"context"
	"errors"
	"fmt"
	"strings"

	antlerv1 "antler/api/antler/v1"
	"antler/api/events"
	"antler/api/reasons"
	"antler/services/authority"
	"antler/services/authority/fsm"
	"antler/services/health"
	"antler/services/operations/apierror"
)

// ChangeVoters changes the Raft voters to those of the configuration. Without Apply it returns only the plan.
func (r *Runner) ChangeVoters(ctx context.Context, operator string, request *antlerv1.ChangeVotersRequest) (*antlerv1.ChangeVotersResponse, error) {
	if !request.GetApply() {
		return r.planVoterChange(ctx)
	}

	if err := requireReason(request.GetReason()); err != nil {
		return nil, err
	}

	view, err := r.view(ctx, "change the voters")
	if err != nil {
		return nil, err
	}

	if blocker := votersBlocker(view); blocker != "" {
		return nil, apierror.Precondition(reasons.CannotChangeVoters, "change the voters: "+blocker, "")
	}

	change, err := r.options.Voters.ChangeVoters(ctx, operator, request.GetReason())
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	if len(change.Join)+len(change.Leave) > 0 {
		r.options.Events.Emit(events.AuthorityVotersChanged, 0, fmt.Sprintf("the voters are now %s; joined: %s; left: %s; by %s: %s",
			joinNames(change.Voters), joinNames(change.Join), joinNames(change.Leave), operator, request.GetReason()))
	}

	reply := voterChangeToAPI(change)
	reply.Done = true

	return reply, nil
}

// planVoterChange returns the pending change. An unmet precondition is part of the plan, not an error.
func (r *Runner) planVoterChange(ctx context.Context) (*antlerv1.ChangeVotersResponse, error) {
	change, err := r.options.Voters.VoterChange(ctx)
	reply := voterChangeToAPI(change)

	if rejection := (*fsm.Rejection)(nil); errors.As(err, &rejection) && rejection.Code == fsm.ErrCannotChangeVoters {
		reply.Refused = rejection.Detail

		return reply, nil
	}

	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	reply.Done = len(change.Join)+len(change.Leave) == 0
	if reply.GetDone() {
		return reply, nil
	}

	view, err := r.view(ctx, "list the voters")
	if err != nil {
		return nil, err
	}

	reply.Refused = votersBlocker(view)

	return reply, nil
}

// votersBlocker returns why the voters cannot be changed to those of the configuration, or "". The leader checks this
// too, but a leader that is leaving would first give up its leadership.
func votersBlocker(view health.View) string {
	holder := view.Authority.Holder
	if member, _ := view.Cluster.Member(holder); holder == "" || member.Voter() {
		return ""
	}

	return holder + " is the active node and would lose its vote: " + switchoverHint(view.Cluster)
}

func voterChangeToAPI(change authority.VoterChange) *antlerv1.ChangeVotersResponse {
	return &antlerv1.ChangeVotersResponse{Voters: change.Voters, Join: change.Join, Leave: change.Leave}
}

func joinNames(nodes []string) string { return orNone(strings.Join(nodes, ", ")) }
