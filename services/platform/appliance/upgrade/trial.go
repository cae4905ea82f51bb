package upgrade

import (
	"context"
	"fmt"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/image/slots"
	"antler/services/health"
)

// Times of a trial.
const (
	// TrialTime is how long a system on trial gets to be healthy: a replica has to
	// catch up with what it missed meanwhile. image/init's guard waits longer.
	TrialTime = 15 * time.Minute
	// steady is how long it must be healthy without a break.
	steady = 10 * time.Second
	// trialPoll is between two looks.
	trialPoll = 2 * time.Second
)

// Trial decides whether the system that runs is to stay.
type Trial struct {
	// Node is this one.
	Node string
	// Time that the system gets; TrialTime if it is 0, and never more.
	Time time.Duration
	// Status is what this node knows of the whole cluster.
	Status func(context.Context) (*antlerv1.ClusterStatus, error)
	// Tell is told what is still missing, whenever that changes.
	Tell func(missing string)
	// Now and Sleep are the clock.
	Now   func() time.Time
	Sleep func(context.Context, time.Duration) error
}

// Run returns nil when the system is to stay, and what was missing when it is not.
func (t Trial) Run(ctx context.Context) error {
	var since time.Time

	limit := TrialTime
	if t.Time > 0 {
		limit = min(limit, t.Time)
	}

	told, end := "", t.Now().Add(limit)

	for {
		missing := t.missing(ctx)
		if missing != told {
			t.Tell(missing)
			told = missing
		}

		now := t.Now()

		switch {
		case missing != "":
			since = time.Time{}
		case since.IsZero():
			since = now
		case now.Sub(since) >= steady:
			return nil
		}

		if now.After(end) {
			return fmt.Errorf("the node was not healthy within %s: %s", limit, orUnsteady(missing))
		}

		err := t.Sleep(ctx, trialPoll)
		if err != nil {
			return err
		}
	}
}

func orUnsteady(missing string) string {
	if missing == "" {
		return fmt.Sprintf("it was, but not for %s", steady)
	}

	return missing
}

func (t Trial) missing(ctx context.Context) string {
	status, err := t.Status(ctx)
	if err != nil {
		return fmt.Sprintf("antlerd does not answer: %v", err)
	}

	return health.NodeProblem(status, t.Node)
}

// Commit makes the running slot the one to start.
func Commit(card Card, running string) error {
	err := card.Overwrite(slots.StateFile, slots.State{Slot: running}.Bytes())
	if err != nil {
		return fmt.Errorf("make slot %s the one to start: %w", running, err)
	}

	return nil
}
