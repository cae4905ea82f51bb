//go:build vm

package faults

import (
	"context"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/qemu-tests/lab"
)

// flapPeriod is how long a flapping link stays down, and then up. It does so flaps times.
const (
	flapPeriod = 2 * time.Second
	flaps      = 4
)

// flap isolates the machine and reconnects it, flaps times. The number of failovers is certain only if no earlier fault
// still marks a node as unstable.
func (r *run) flap(m *lab.Machine) {
	if r.healthy {
		r.within(settleTimeout, func(ctx context.Context) error {
			return r.cluster.AwaitStatus(ctx, "stable nodes", func(status *antlerv1.ClusterStatus) bool {
				return !lab.HasProblem(status, "NODE_UNSTABLE", lab.AnyNode)
			})
		})
	}

	period := flapPeriod * time.Duration(lab.TimeoutMultiplier())

	ctx, cancel := context.WithTimeout(r.ctx, 2*flaps*period-period/2)
	defer cancel()

	r.cluster.Switch.Flap(ctx, period, period, m.Name, r.cluster.Others(m)...)
}
