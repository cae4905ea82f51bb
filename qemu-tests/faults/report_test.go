//go:build vm

package faults

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"antler/qemu-tests/lab"
)

// Errorf fails the test and records the failure for the report. Fatalf and the require functions call it too.
func (r *run) Errorf(format string, args ...any) {
	r.Helper()

	r.failures = append(r.failures, fmt.Sprintf(format, args...))
	r.T.Errorf(format, args...)
}

// Fatalf calls Errorf and stops the test.
func (r *run) Fatalf(format string, args ...any) {
	r.Helper()
	r.Errorf(format, args...)
	r.FailNow()
}

// add adds a case to the report, with all failures since the previous case.
func (r *run) add(result lab.Case) {
	result.Failures, r.failures = r.failures, nil
	result.Passed = len(result.Failures) == 0
	r.report.Add(result)
}

// end writes the report regardless of the outcome, and saves the artifacts.
func (r *run) end() {
	if r.cluster != nil {
		defer r.cluster.Close()
	}

	// A fatal failure interrupted a case.
	if len(r.failures) > 0 {
		r.add(lab.Case{Name: filepath.Base(r.Name()), Promise: r.activity, Figures: map[string]any{"seed": r.seed, "rounds": r.rounds}})
	}

	err := r.report.Write(root+"reports", os.Stdout)
	if err != nil {
		r.Errorf("%v", err)
	}

	if r.cluster == nil {
		return
	}

	err = r.saveArtifacts()
	if err != nil {
		r.Errorf("%v", err)
	}
}

// saveArtifacts saves the timeline of all nodes below reports/, and after a failure also the consoles and histories.
func (r *run) saveArtifacts() error {
	// Each subtest has its own cluster.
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
	fmt.Println("timeline of all nodes since the cluster started:", file.Name())

	if !r.Failed() {
		return nil
	}

	// The run's own context may be canceled.
	fmt.Printf("failed: seed %d; consoles and histories are saved in %s\n", r.seed, dir)
	fmt.Print(r.cluster.ConsoleTails(), r.cluster.Logs(context.Background()))

	return r.cluster.SaveArtifacts(dir)
}
