package server

import (
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/services/health/healthtest"
)

func TestInterruptChunkAccessReachesAllChunkservers(t *testing.T) {
	var (
		mu      sync.Mutex
		ended   []string
		failing string
	)

	c := newClusterWith(t, func(o *Options) {
		node := o.Config.Node.Name
		o.Interrupt = func() (int, error) {
			mu.Lock()
			defer mu.Unlock()

			if node == failing {
				return 0, errors.New("no sock_diag")
			}

			ended = append(ended, node)

			return 1, nil
		}
	})
	c.serve("n1", 5)

	calls := func() []string {
		slices.Sort(ended)

		return slices.Compact(ended)
	}

	require.NoError(t, c.node("n1").server.InterruptChunkAccess(t.Context()))
	require.Equal(t, []string{"n1", "n2", "n3"}, calls())

	failing = "n2"

	err := c.node("n1").server.InterruptChunkAccess(t.Context())
	require.ErrorContains(t, err, "n2")
	require.ErrorContains(t, err, "no sock_diag")

	// An unreachable node is skipped: no client can be writing to it.
	c.markN2Unreachable(healthtest.Now())

	require.NoError(t, c.node("n1").server.InterruptChunkAccess(t.Context()))

	_, err = antlerv1.NewNodeServiceClient(c.dial("n1", c.files.Admin)).
		InterruptChunkAccess(t.Context(), &antlerv1.InterruptChunkAccessRequest{})
	require.Equal(t, codes.PermissionDenied, status.Code(err), "only nodes may call it")
}
