package authority

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/authority/lease"
)

func kindsBetween(prev, cur resources.AuthorityStatusSpec) []string {
	var kinds []string
	for _, e := range eventsBetween(prev, cur) {
		kinds = append(kinds, string(e.kind))
	}

	return kinds
}

func TestGrantEventIsEmittedOnce(t *testing.T) {
	holds := resources.AuthorityStatusSpec{
		Self: "n1", ConsentID: "c", Epoch: 1, Holder: "n1", IsHolder: true, HaveQuorum: true, Formatted: true, Leader: "n2", Replicas: []string{"n1", "n2"},
	}

	forming := holds
	forming.Epoch, forming.Holder, forming.IsHolder, forming.Formatted = 0, "", false, false
	require.Equal(t, []string{"authority.formed", "authority.granted"}, kindsBetween(forming, holds), "the first grant")

	// After a reset, the node knows neither the lease nor the state.
	started := resources.AuthorityStatusSpec{Self: "n1"}
	require.Equal(t, []string{"authority.leader"}, kindsBetween(started, holds))

	again := holds
	again.Epoch = 3
	require.Equal(t, []string{"authority.granted"}, kindsBetween(holds, again))
}

func TestLastSeenIsSetOnlyForUnreachableNodes(t *testing.T) {
	at := time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)

	require.Zero(t, lastSeen(lease.NodeView{LastSeen: at}, true))
	require.Equal(t, at, lastSeen(lease.NodeView{LastSeen: at}, false))
}

func TestLeaseEvents(t *testing.T) {
	lost := resources.AuthorityStatusSpec{Self: "n1", Epoch: 1, IsHolder: true}
	valid, paused := lost, lost
	valid.LeaseValid, paused.Paused = true, true

	require.Equal(t, []string{"authority.paused"}, kindsBetween(valid, paused))
	require.Equal(t, []string{"authority.resumed"}, kindsBetween(paused, valid))
	require.Equal(t, []string{"authority.lease-lost"}, kindsBetween(paused, lost))
	require.Equal(t, []string{"authority.lease-lost"}, kindsBetween(valid, lost), "antlerd was stalled throughout the pause")
}
