package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/client"
	"antler/api/reasons"
)

const (
	// settleTimeout is how long to wait for the cluster to settle after the master has moved. A chunkserver retries
	// after up to 5 s, and needs another second or two to register.
	settleTimeout = 15 * time.Second
	// settlePollInterval is the time between two status requests.
	settlePollInterval = 500 * time.Millisecond
)

// settleWaiter waits, after the master has moved, until the status shows no problem that it did not show before.
type settleWaiter struct {
	*app

	api    antlerv1.ClusterServiceClient
	start  time.Time
	before []*antlerv1.Problem
}

func (s *settleWaiter) recordBaseline(ctx context.Context) {
	s.before, _ = s.problems(ctx)
}

// problems returns the cluster's problems as the connected node sees them.
func (s *settleWaiter) problems(ctx context.Context) ([]*antlerv1.Problem, error) {
	reply, err := s.api.GetStatus(ctx, &antlerv1.GetStatusRequest{})

	return reply.GetCluster().GetProblems(), err
}

// settleResult is the last line of JSON output. Whole is true if there are no problems. Remaining lists the problems
// that appeared during the operation, and Before those that predate it and persist.
type settleResult struct {
	Whole     bool     `json:"whole"`
	Remaining []string `json:"remaining"`
	Before    []string `json:"before"`
}

func (s *settleWaiter) compare(now []*antlerv1.Problem) settleResult {
	state := settleResult{Whole: len(now) == 0, Remaining: []string{}, Before: []string{}}

	for _, problem := range now {
		if s.isNew(problem) {
			state.Remaining = append(state.Remaining, problem.GetSummary())
		} else {
			state.Before = append(state.Before, problem.GetSummary())
		}
	}

	return state
}

// isNew reports whether problem was absent before the operation.
func (s *settleWaiter) isNew(problem *antlerv1.Problem) bool {
	return !slices.ContainsFunc(s.before, func(old *antlerv1.Problem) bool {
		// One such problem lists all starting services of a node, so a different list is a different problem.
		if problem.GetReason() == string(reasons.ServicesStarting) {
			return old.GetSummary() == problem.GetSummary()
		}

		return client.SameProblem(old, problem)
	})
}

// wait polls until no new problem remains, and prints the remaining ones whenever they change. A timeout is not an
// error, because the master has moved. Cancellation is.
func (s *settleWaiter) wait(parent context.Context) error {
	ctx, cancel := context.WithTimeout(parent, settleTimeout)
	defer cancel()

	reported, state := "", settleResult{Remaining: []string{"no node has reported the cluster status"}, Before: []string{}}

	for {
		now, err := s.problems(ctx)
		if err == nil {
			state = s.compare(now)
		}

		if len(state.Remaining) == 0 {
			return s.showOutcome(state)
		}

		if text := strings.Join(state.Remaining, "; "); err == nil && text != reported {
			reported = text
			s.note("%6.2f s  settling: %s", s.elapsed(), reported)
		}

		select {
		case <-ctx.Done():
		case <-time.After(settlePollInterval):
			continue
		}

		err = s.showOutcome(state)
		if errors.Is(parent.Err(), context.Canceled) {
			return parent.Err()
		}

		return err
	}
}

func (s *settleWaiter) elapsed() float64 { return s.Now().Sub(s.start).Seconds() }

// showOutcome prints the final state.
func (s *settleWaiter) showOutcome(state settleResult) error {
	if s.output != formatTable {
		return s.showResultLine(state)
	}

	if len(state.Remaining) > 0 {
		_, err := fmt.Fprintf(s.Out, "the cluster has not settled yet: %s: see `antlerctl status`\n", strings.Join(state.Remaining, "; "))

		return err
	}

	outcome := "the cluster is healthy"
	if !state.Whole {
		outcome = "no new problems; `antlerctl status` shows the existing ones"
	}

	_, err := fmt.Fprintf(s.Out, "%s (took %.1f s)\n", outcome, s.elapsed())

	return err
}

func (s *settleWaiter) showResultLine(state settleResult) error {
	raw, err := json.Marshal(state)
	if err != nil {
		return fmt.Errorf("encode the output: %w", err)
	}

	if s.output == formatYAML {
		return s.showYAML(raw)
	}

	_, err = fmt.Fprintln(s.Out, string(raw))

	return err
}
