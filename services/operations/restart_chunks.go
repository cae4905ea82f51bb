package operations

import (
	"context"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/services/health"
	"antler/services/mfs/protocol"
)

// Redundancy returns the current redundancy of the chunks.
type Redundancy func(ctx context.Context) health.Redundancy

// MasterRedundancy returns a Redundancy that queries the cluster's mfsmaster. The figures in the status are seconds old,
// and can predate the previous node's reboot.
func MasterRedundancy(cluster config.Cluster) Redundancy {
	return func(ctx context.Context) health.Redundancy {
		address, err := config.MasterAddress(cluster)
		if err != nil {
			return health.Redundancy{Err: err}
		}

		master, disconnect := protocol.Client{Address: address}.Persistent()
		defer disconnect()

		chunkservers, err := master.Chunkservers(ctx)
		if err != nil {
			return health.Redundancy{Err: err}
		}

		chunks, err := master.Health(ctx)
		out := health.Redundancy{Endangered: chunks.Endangered, Missing: chunks.Missing, Settled: chunks.Settled, Err: err}

		for _, chunkserver := range chunkservers {
			if chunkserver.Connected {
				out.Connected = append(out.Connected, chunkserver.Address.Addr().String())
			}
		}

		return out
	}
}

// chunkBlockers queries the master once, and returns health.ChunkBlocker for its response. It skips the query without
// an active master, which is a blocker itself.
func (r *Runner) chunkBlockers(ctx context.Context, status *antlerv1.ClusterStatus) func(node string) string {
	if r.options.Redundancy == nil || status.GetServing().GetNode() == "" {
		return func(string) string { return "" }
	}

	chunks := r.options.Redundancy(ctx)

	return func(node string) string { return health.ChunkBlocker(status, node, chunks) }
}
