package health_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
	"antler/services/health"
)

func TestMerge(t *testing.T) {
	for name, tc := range map[string]struct {
		// Each is applied to a view of n1.
		local, peer fault
		want        []string
	}{
		"problem that only the peer knows": {all(), all(seenBy("n3"), noWatchdog), []string{"WATCHDOG_MISSING n3"}},
		"active node knows that chunkservers are reconnecting": {
			all(seenBy("n3"), chunkservers(2)), all(chunkservers(2), tookOver(2*time.Second)), []string{"CHUNKSERVERS_RETURNING"},
		},
		"both know why a chunkserver is gone": {
			all(seenBy("n2"), down("n3"), chunkservers(2)), all(down("n3"), chunkservers(2)), []string{"NODE_DOWN n3"},
		},
		"only the active node knows why a chunkserver is gone": {seenBy("n2"), all(down("n3"), chunkservers(2)), []string{"CHUNKSERVERS_MISSING"}},
		"resync has advanced":            {resyncing(45), all(seenBy("n2"), resyncing(46)), []string{"REPLICA_SYNCING n2"}},
		"resync has started":             {outdated("Connecting"), all(seenBy("n2"), resyncing(1)), []string{"REPLICA_OUTDATED n2"}},
		"replica has failed":             {resyncing(45), all(seenBy("n2"), replicaError("n2", "up", "disk failed")), []string{"REPLICA_FAILED n2"}},
		"takeover has advanced":          {all(seenBy("n2"), noHolder("")), masterPhase("mounting", ""), []string{"NOT_SERVING"}},
		"no node has a quorum":           {noQuorum, all(seenBy("n2"), noQuorum), []string{"NO_QUORUM n1"}},
		"only the peer lacks a quorum":   {all(), all(seenBy("n2"), noQuorum), []string{"NO_QUORUM n2"}},
		"only the peer knows the cause":  {unguarded("n2"), all(seenBy("n2"), unguarded("n2"), noWatchdog), []string{"WATCHDOG_MISSING n2"}},
		"different problems of one kind": {all(), all(seenBy("n2"), missingModules("drbd", "fuse")), []string{"MODULE_MISSING n2", "MODULE_MISSING n2"}},
		"split brain": {
			all(seenBy("n2"), splitBrain("n1"), splitBrain("n2")), all(splitBrain("n1"), splitBrain("n2")), []string{"REPLICA_FAILED n2"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			merged := health.Merge(viewWith(tc.local).Status(), []*antlerv1.ClusterStatus{viewWith(tc.peer).Status()})
			require.Equal(t, tc.want, identities(t, merged))
		})
	}
}

// During a rolling upgrade, a peer describes the same problems in other words.
func TestMergeDoesNotRepeatProblemsOfOlderPeer(t *testing.T) {
	faults := all(resyncing(45), services("n2", resources.ContainerStarting, "mfsmetalogger"), services("n2", "no image", "mfsmount", "mfsmount-admin"))
	serviceDown := func(service, state string) *antlerv1.Problem {
		return &antlerv1.Problem{
			Severity: antlerv1.Problem_SEVERITY_ERROR, Reason: "SERVICE_DOWN", Node: "n2", Subject: service,
			Summary: service + " does not run on n2: " + state,
		}
	}

	peer := viewWith(seenBy("n2"), faults).Status()
	peer.Problems = []*antlerv1.Problem{
		serviceDown("mfsmetalogger", "it is being started"), serviceDown("mfsmount", "no image"), serviceDown("mfsmount-admin", "no image"),
		{Severity: antlerv1.Problem_SEVERITY_WARNING, Reason: "REPLICA_SYNCING", Node: "n2", Summary: "the replica on n2 is being made equal, 45 % are done"},
	}

	merged := health.Merge(viewWith(faults).Status(), []*antlerv1.ClusterStatus{peer})
	require.Equal(t, []string{"SERVICE_DOWN n2", "SERVICE_DOWN n2", "REPLICA_SYNCING n2", "SERVICES_STARTING n2"}, identities(t, merged))
}
