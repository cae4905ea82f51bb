package server

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
	"antler/services/health/healthtest"
	"antler/services/volume"
)

// newClusterWithAttachments starts a cluster with n1 active, and a volume attached to n2 and to the former member n9. It returns an
// administrator's client.
func newClusterWithAttachments(t *testing.T) (*testCluster, antlerv1.VolumeServiceClient) {
	t.Helper()

	c := newCluster(t)
	c.serve("n1", 5)
	c.node("n1").volumes.uses = map[string]volume.Attachment{"n2": {Exclusive: true, Since: healthtest.Now()}, "n9": {ReadOnly: true}}

	return c, antlerv1.NewVolumeServiceClient(c.dial("n3", c.files.Admin))
}

// markN2Unreachable records on n1 that n2 has been unreachable since the given time.
func (c *testCluster) markN2Unreachable(at time.Time) {
	report := resources.NewNodeReport("n2")
	report.TypedSpec().LastSeen = at
	c.put(c.node("n1"), report)
}

func TestReleaseRequiresConfirmation(t *testing.T) {
	c, volumes := newClusterWithAttachments(t)
	c.markN2Unreachable(healthtest.Now())

	request := &antlerv1.VolumeServiceReleaseRequest{Name: "shared", Node: "n2"}

	shown, err := volumes.Release(t.Context(), request)
	require.NoError(t, err)
	require.False(t, shown.GetDone())
	require.Equal(t, healthtest.Now(), shown.GetLastHeard().AsTime())
	require.Equal(t, healthtest.Now(), shown.GetUse().GetSince().AsTime())
	require.True(t, shown.GetUse().GetAlone())
	require.Equal(t, "n9", shown.GetOthers()[0].GetNode())
	require.True(t, shown.GetOthers()[0].GetReadOnly())
	require.Zero(t, c.node("n1").volumes.ended, "a dry run changes nothing")

	request.Confirm = true
	released, err := volumes.Release(t.Context(), request)
	require.NoError(t, err)
	require.True(t, released.GetDone())
	require.Equal(t, "n2", released.GetUse().GetNode())
	require.NotContains(t, c.node("n1").volumes.uses, "n2")
	require.Contains(t, c.node("n1").volumes.uses, "n9")

	reported, found := c.node("n1").events.Last("volume.released", 5)
	require.True(t, found)
	require.Equal(t, "released volume shared from n2: admin declared the node off or reset", reported.Message)

	again, err := volumes.Release(t.Context(), request)
	require.NoError(t, err, "idempotent")
	require.True(t, again.GetDone())
	require.Nil(t, again.GetUse())
	require.Equal(t, 1, c.node("n1").volumes.ended)
	require.EqualValues(t, 1, c.node("n1").events.Total(), "only the actual release emits an event")
}

// A reachable node may still write.
func TestReleaseFromReachableNodeRequiresForce(t *testing.T) {
	c, volumes := newClusterWithAttachments(t)
	request := &antlerv1.VolumeServiceReleaseRequest{Name: "shared", Node: "n2"}

	for _, request.Confirm = range []bool{false, true} {
		_, err := volumes.Release(t.Context(), request)
		require.Equal(t, codes.FailedPrecondition, status.Code(err))
		require.Equal(t, "NODE_ALIVE", reasonOf(t, err))
		require.ErrorContains(t, err, "release shared from n2: the node is reachable")
		require.Contains(t, hintOf(t, err), "--force")
	}

	require.Zero(t, c.node("n1").volumes.ended)

	request.Force = true
	released, err := volumes.Release(t.Context(), request)
	require.NoError(t, err)
	require.True(t, released.GetDone())
	require.Nil(t, released.GetLastHeard())
	require.Equal(t, 1, c.node("n1").volumes.ended)
}

// Locks are released before the volume, and a node that is connected to the master is not down.
func TestReleaseFreesFileLocks(t *testing.T) {
	c, volumes := newClusterWithAttachments(t)
	c.markN2Unreachable(healthtest.Now())

	of, events := c.node("n1").volumes, c.node("n1").events
	of.sessions, of.connected = map[string]int{"n2": 3}, map[string]int{"n2": 1}
	request := &antlerv1.VolumeServiceReleaseRequest{Name: "shared", Node: "n2"}

	_, err := volumes.Release(t.Context(), request)
	require.NoError(t, err)
	require.Equal(t, 3, of.sessions["n2"], "a dry run changes nothing")

	request.Confirm = true
	_, err = volumes.Release(t.Context(), request)
	require.Equal(t, "NODE_ALIVE", reasonOf(t, err))
	require.ErrorContains(t, err, "release shared from n2: the node is still connected to the master")
	require.Contains(t, hintOf(t, err), "after 10 s")
	require.Zero(t, of.ended)

	reported, found := events.Last("sessions.ended", 5)
	require.True(t, found)
	require.Equal(t, "removed 2 sessions of n2 and their file locks: admin declared the node off or reset", reported.Message)

	request.Force = true
	released, err := volumes.Release(t.Context(), request)
	require.NoError(t, err)
	require.True(t, released.GetDone())
	require.Equal(t, 1, of.ended)
}

func TestReleaseValidatesNames(t *testing.T) {
	c, volumes := newClusterWithAttachments(t)

	for want, request := range map[string]*antlerv1.VolumeServiceReleaseRequest{
		"node: is required": {Name: "shared"},
		`node: "n4" is not a node of this cluster and does not use shared (attached nodes: n2, n9)`: {Name: "shared", Node: "n4"},
		"get volume photos: not found": {Name: "photos", Node: "n2"},
	} {
		request.Confirm, request.Force = true, true
		_, err := volumes.Release(t.Context(), request)
		require.ErrorContains(t, err, want)
	}

	require.Zero(t, c.node("n1").volumes.ended)

	unused, err := volumes.Release(t.Context(), &antlerv1.VolumeServiceReleaseRequest{Name: "shared", Node: "n3"})
	require.NoError(t, err, "a reachable node without an attachment")
	require.True(t, unused.GetDone())

	gone, err := volumes.Release(t.Context(), &antlerv1.VolumeServiceReleaseRequest{Name: "shared", Node: "n9", Confirm: true})
	require.NoError(t, err, "a former member")
	require.True(t, gone.GetDone())
	require.NotContains(t, c.node("n1").volumes.uses, "n9")

	_, err = antlerv1.NewVolumeServiceClient(c.dial("n3", c.files.Reader)).Release(t.Context(), &antlerv1.VolumeServiceReleaseRequest{Name: "shared", Node: "n2"})
	require.Equal(t, codes.PermissionDenied, status.Code(err))
}

func TestGetReturnsAttachments(t *testing.T) {
	_, volumes := newClusterWithAttachments(t)

	reply, err := volumes.Get(t.Context(), &antlerv1.VolumeServiceGetRequest{Name: "shared"})
	require.NoError(t, err)
	require.Len(t, reply.GetVolume().GetUses(), 2)
	require.Equal(t, "n2", reply.GetVolume().GetUses()[0].GetNode())
}
