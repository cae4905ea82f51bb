package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/image/slots"
	"antler/services/health"
)

// Timing of a trial boot.
const (
	// TrialTimeout is how long the node has to become healthy, which includes the resync of its replica. The guard in
	// image/init waits longer.
	TrialTimeout = 15 * time.Minute
	// stablePeriod is how long the node must be continuously healthy.
	stablePeriod = 10 * time.Second
	// pollInterval is the time between health checks.
	pollInterval = 2 * time.Second
)

// Trial decides whether a trial boot has succeeded.
type Trial struct {
	// Node is this node's name.
	Node string
	// Timeout shortens TrialTimeout if it is positive. It cannot extend it.
	Timeout time.Duration
	// Status returns this node's view of the cluster.
	Status func(context.Context) (*antlerv1.ClusterStatus, error)
	// Report is called whenever the unmet health condition changes.
	Report func(unmetCondition string)
	// Now and Sleep are the clock.
	Now   func() time.Time
	Sleep func(context.Context, time.Duration) error
}

// Run returns nil once the node has been healthy for stablePeriod. On timeout, the error names the unmet condition.
func (t Trial) Run(ctx context.Context) error {
	var since time.Time

	limit := TrialTimeout
	if t.Timeout > 0 {
		limit = min(limit, t.Timeout)
	}

	reported, end := "", t.Now().Add(limit)

	for {
		unmet := t.unmetCondition(ctx)
		if unmet != reported {
			t.Report(unmet)
			reported = unmet
		}

		now := t.Now()

		switch {
		case unmet != "":
			since = time.Time{}
		case since.IsZero():
			since = now
		case now.Sub(since) >= stablePeriod:
			return nil
		}

		if now.After(end) {
			return fmt.Errorf("the node was not healthy within %s: %s", limit, timeoutReason(unmet))
		}

		err := t.Sleep(ctx, pollInterval)
		if err != nil {
			return err
		}
	}
}

func timeoutReason(unmet string) string {
	if unmet == "" {
		return fmt.Sprintf("it was healthy, but for less than %s", stablePeriod)
	}

	return unmet
}

func (t Trial) unmetCondition(ctx context.Context) string {
	status, err := t.Status(ctx)
	if err != nil {
		return fmt.Sprintf("antlerd is unreachable: %v", err)
	}

	return cmp.Or(health.NodeProblem(status, t.Node), health.K3sProblem(status, t.Node))
}

// Commit makes the running slot the default.
func Commit(device BootDevice, running string) error {
	err := device.Overwrite(slots.StateFile, slots.State{Slot: running}.Bytes())
	if err != nil {
		return fmt.Errorf("make slot %s the default: %w", running, err)
	}

	return nil
}
