package upgrade

import (
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
)

func TestTrialRequiresK3sThatWorkedBefore(t *testing.T) {
	trial := func(k3s *antlerv1.K3S) error {
		_, _, err := run(t, func(int) (*antlerv1.ClusterStatus, error) {
			status := healthy()
			status.Nodes[1].K3S = k3s

			return status, nil
		})

		return err
	}

	const version = "v1.34.1+k3s1"

	require.ErrorContains(t, trial(&antlerv1.K3S{Version: version, Joined: true, Error: "kubelet is down"}), "k3s on n2 is not ready: kubelet is down")
	require.NoError(t, trial(&antlerv1.K3S{Version: version, Joined: true, Ready: true}))
	require.NoError(t, trial(&antlerv1.K3S{Version: version}), "k3s never worked")
	require.NoError(t, trial(&antlerv1.K3S{Joined: true}), "the image has no k3s")
}
