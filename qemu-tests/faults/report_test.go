//go:build vm

package faults

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"antler/qemu-tests/lab"
)

// Errorf also keeps what has failed for the report, and so do all others that come here.
func (r *run) Errorf(format string, args ...any) {
	r.Helper()

	r.failures = append(r.failures, fmt.Sprintf(format, args...))
	r.T.Errorf(format, args...)
}

// Fatalf is Errorf, and the end of the test.
func (r *run) Fatalf(format string, args ...any) {
	r.Helper()
	r.Errorf(format, args...)
	r.FailNow()
}

// add a case, with all that has failed since the last one.
func (r *run) add(result lab.Case) {
	result.Failures, r.failures = r.failures, nil
	result.Passed = len(result.Failures) == 0
	r.report.Add(result)
}

// end writes the report, whatever happened, and keeps everything about a failure.
func (r *run) end() {
	if r.cluster != nil {
		defer r.cluster.Close()
	}

	// Something has failed for good, in the middle of a case.
	if len(r.failures) > 0 {
		r.add(lab.Case{Name: filepath.Base(r.Name()), Promise: r.doing, Figures: map[string]any{"seed": r.seed, "rounds": r.rounds}})
	}

	err := r.report.Write(root+"reports", os.Stdout)
	if err != nil {
		r.Errorf("%v", err)
	}

	if r.cluster == nil {
		return
	}

	err = r.keep()
	if err != nil {
		r.Errorf("%v", err)
	}
}

// keep what every node told, and all there is of a failure, below reports/.
func (r *run) keep() error {
	// Each part of a suite has a cluster of its own.
	dir := filepath.Join(root+"reports", r.report.Name, filepath.Base(r.Name()))

	err := os.RemoveAll(dir)
	if err == nil {
		err = os.MkdirAll(dir, 0o755)
	}

	if err != nil {
		return err
	}

	file, err := os.Create(filepath.Join(dir, "timeline.txt"))
	if err != nil {
		return err
	}
	defer file.Close()

	lab.PrintTimeline(file, lab.Timeline(r.began, r.cluster.EventsSince(map[string]int{}, r.began)))
	fmt.Println("timeline of all nodes, from when the cluster was up:", file.Name())

	if !r.Failed() {
		return nil
	}

	// The run's own context may have ended.
	fmt.Printf("failed: seed %d; consoles and records are kept in %s\n", r.seed, dir)
	fmt.Print(r.cluster.ConsoleTails(), r.cluster.Logs(context.Background()))

	return r.cluster.SaveArtifacts(dir)
}
