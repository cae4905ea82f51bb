package server

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/services/health"
)

// fakePower records its calls, and stops nothing.
type fakePower struct {
	node  string
	calls chan string
}

func (f fakePower) record(call string) error {
	f.calls <- f.node + " " + call

	return nil
}

func (f fakePower) Leave()        { _ = f.record("leave") }
func (f fakePower) Reboot() error { return f.record("reboot") }
func (f fakePower) Off() error    { return f.record("off") }

func newPoweredCluster(t *testing.T) (*testCluster, chan string) {
	t.Helper()

	calls := make(chan string, 20)
	c := newClusterWith(t, func(o *Options) {
		o.Power = fakePower{o.Config.Node.Name, calls}
		// The refusals depend on every peer's answer, however busy the host is.
		o.PeerStatusTimeout = time.Hour
	})
	c.serve("n1", 5)

	return c, calls
}

func (c *testCluster) requestPower(node string, request *antlerv1.PowerRequest) error {
	_, err := antlerv1.NewNodeServiceClient(c.dial(node, c.files.Admin)).Power(c.t.Context(), request)

	return err
}

func TestPowerStopsOneNodeOnce(t *testing.T) {
	c, calls := newPoweredCluster(t)
	reboot := &antlerv1.PowerRequest{Action: actionReboot, Apply: true}

	require.Equal(t, "BAD_FIELD", reasonOf(t, c.requestPower("n2", &antlerv1.PowerRequest{Apply: true})))
	require.Equal(t, "BAD_FIELD", reasonOf(t, c.requestPower("n2", &antlerv1.PowerRequest{Action: actionClusterShutdown, Apply: true})))
	require.NoError(t, c.requestPower("n3", &antlerv1.PowerRequest{Action: actionReboot}))
	require.Empty(t, calls)

	require.NoError(t, c.requestPower("n2", reboot))
	require.Equal(t, []string{"n2 reboot", "n2 leave"}, []string{<-calls, <-calls})

	require.NoError(t, c.requestPower("n2", reboot))
	require.Equal(t, "NODE_STOPPING", reasonOf(t, c.requestPower("n2", &antlerv1.PowerRequest{Action: actionShutdown, Apply: true})))
	require.Equal(t, "NOT_HEALTHY", reasonOf(t, c.requestPower("n3", reboot)), "even before n2's report arrives")
	require.Empty(t, calls)

	require.NoError(t, c.requestPower("n3", &antlerv1.PowerRequest{Action: actionShutdown, Apply: true, Force: true}))
	require.Equal(t, "n3 off", <-calls)
}

func TestPowerWithoutControlOnlyChecks(t *testing.T) {
	c := newClusterWith(t, func(*Options) {})
	c.serve("n1", 5)

	require.NoError(t, c.requestPower("n2", &antlerv1.PowerRequest{Action: actionReboot}))
	require.Equal(t, "NO_POWER_CONTROL", reasonOf(t, c.requestPower("n2", &antlerv1.PowerRequest{Action: actionReboot, Apply: true})))
}

func TestShutdownClusterStopsTheMasterFirst(t *testing.T) {
	c, calls := newPoweredCluster(t)

	_, err := antlerv1.NewNodeServiceClient(c.dial("n2", c.files.Admin)).ShutdownCluster(t.Context(), &antlerv1.ShutdownClusterRequest{Apply: true})
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"n2 leave", "n3 leave"}, []string{<-calls, <-calls})
	require.Equal(t, "n1 leave", <-calls)
	require.Empty(t, calls)

	c.serve("", 5)
	require.ElementsMatch(t, []string{"n1 off", "n2 off", "n3 off"}, []string{<-calls, <-calls, <-calls})
}

func TestCanceledForcedRequestsStopNothing(t *testing.T) {
	c, calls := newPoweredCluster(t)
	node := &nodeService{server: c.node("n2").server}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	_, err := node.Power(ctx, &antlerv1.PowerRequest{Action: actionReboot, Apply: true, Force: true})
	require.Error(t, err)

	_, err = node.ShutdownCluster(ctx, &antlerv1.ShutdownClusterRequest{Apply: true, Force: true})
	require.Error(t, err)
	require.Empty(t, calls)
}

func TestUpgradeWaitsForChunks(t *testing.T) {
	c := newClusterWith(t, func(o *Options) {
		o.Systems = fakeSystems{}
		o.Redundancy = func(context.Context) health.Redundancy {
			return health.Redundancy{Connected: []string{o.Config.Self().Address.String(), "another"}, Settled: true, Endangered: 2}
		}
	})
	c.serve("n1", 5)

	_, _, err := sendUpgrade(t.Context(), c.dial("n2", c.files.Admin))
	require.Equal(t, "NOT_HEALTHY", reasonOf(t, err))
	require.ErrorContains(t, err, "2 chunks")
}
