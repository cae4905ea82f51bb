package operations

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/services/authority"
	"antler/services/authority/fsm"
)

// changedVoters is a cluster in which the voters have been changed to n1 and n2, unlike in this node's configuration.
type changedVoters struct{ Voters }

func (changedVoters) VoterChange(context.Context) (authority.VoterChange, error) {
	return authority.VoterChange{Voters: []string{"n1", "n2"}, Join: []string{"n3"}},
		&fsm.Rejection{Code: fsm.ErrCannotChangeVoters, Detail: "the voters are n1, n2 elsewhere"}
}

func TestCheckKeepsVoteRejectsOnlyCurrentVoters(t *testing.T) {
	for name, want := range map[string]string{"n2": "VOTES", "n3": ""} {
		running := &config.Config{Node: config.Node{Name: name}}
		running.Cluster.Nodes = []config.Member{{Name: name, Roles: []config.Role{config.RoleWitness}}}
		next := &config.Config{Node: running.Node}
		next.Cluster.Nodes = []config.Member{{Name: name, Roles: []config.Role{config.RoleClient}}}

		err := New(Options{Config: running, Voters: changedVoters{}}).checkKeepsVote(t.Context(), next)
		require.Equal(t, want, reasonOf(err), "%s: %v", name, err)
	}
}
