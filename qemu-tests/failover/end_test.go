//go:build vm

package failover

import (
	"context"
	"fmt"
)

// end adds the case to the report. After a failure, it prints diagnostics and recovers the cluster.
func (s *scenario) end() {
	s.result.Passed = !s.Failed() && len(s.result.Failures) == 0
	suite.report.Add(s.result)

	if s.cluster != suite.cluster {
		defer s.cluster.Close()
	}

	if !s.Failed() || suite.broken != "" {
		return
	}

	fmt.Printf("%s failed: seed %d\n", s.Name(), suite.seed)
	s.printFailures()

	if s.workload != nil {
		if s.faultAt.IsZero() {
			s.faultAt = s.began
		}

		s.printTimeline(s.workload.Ops())
		s.workload.Kill()
	}

	fmt.Print(s.cluster.ConsoleTails(), s.cluster.Logs(context.Background()))

	if s.cluster == suite.cluster {
		s.recoverCluster()
	}

	// Repeat the failures at the end of the log, where they are easy to find.
	s.printFailures()
}

func (s *scenario) printFailures() {
	for _, failure := range s.result.Failures {
		fmt.Printf("%s: %s\n", s.Name(), failure)
	}
}

// recoverCluster heals all faults, so that the next test is independent of this failure. If the cluster does not
// recover, the remaining tests fail immediately.
func (s *scenario) recoverCluster() {
	ctx, cancel := context.WithTimeout(context.Background(), recoverTimeout)
	defer cancel()

	s.cluster.Switch.HealAll()

	for _, m := range s.cluster.Machines {
		if m.On() {
			continue
		}

		if err := s.cluster.PowerOn(ctx, m); err != nil {
			s.cluster.Logf("%v", err)
		}
	}

	err := awaitRecovered(ctx, s.cluster)
	if err == nil && s.workload != nil {
		err = s.workload.AwaitExit(ctx)
	}

	if err != nil {
		suite.broken = s.Name()
		s.cluster.Logf("%v", err)
	}
}
