package server

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/client"
	"antler/services/platform/appliance/upgrade"
)

// trialSystems is in a trial boot that a test can commit.
type trialSystems struct {
	fakeSystems

	committed atomic.Bool
}

// Inspect implements Systems.
func (s *trialSystems) Inspect() (upgrade.Info, error) {
	info, err := s.fakeSystems.Inspect()
	if s.committed.Load() {
		info.State.Slot = info.Boot.Slot
	}

	return info, err
}

func TestConfigureWaitsForTrialBoot(t *testing.T) {
	host, systems := &fakeConfiguration{}, &trialSystems{}
	c := newClusterWith(t, func(o *Options) {
		if o.Config.Node.Name == "n2" {
			host.next, o.Configuration, o.Systems = *o.Config, host, systems
			withAnotherCertificate(&host.next)
		}
	})
	c.serve("n1", 5)

	node := antlerv1.NewNodeServiceClient(c.dial("n2", c.files.Admin))

	plan, err := node.Configure(t.Context(), &antlerv1.ConfigureRequest{Config: []byte("new"), Check: true})
	require.NoError(t, err)
	require.Contains(t, plan.GetWaitsFor(), "trial boot")

	for _, force := range []bool{false, true} {
		_, err = node.Configure(t.Context(), &antlerv1.ConfigureRequest{Config: []byte("new"), Force: force})
		require.Equal(t, codes.FailedPrecondition, status.Code(err))
		require.True(t, client.HasReason(err, client.ReasonNotHealthy), err)
		require.Nil(t, host.replaced)
	}

	systems.committed.Store(true)

	_, err = node.Configure(t.Context(), &antlerv1.ConfigureRequest{Config: []byte("new")})
	require.NoError(t, err)
	require.Equal(t, "new", string(host.replaced))
}
