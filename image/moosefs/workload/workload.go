// Package workload runs a seeded mix of namespace operations in a directory, and checks the result of each against a
// model. An operation that a failover loses or runs twice shows up as an error.
//
// The operations run in a child process, which is the caller's own program started again. A caller that held files open
// on a mount could not start a master, because the child would block while it closes the inherited descriptors.
package workload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/rpc"
	"os"
	"os/exec"
	"slices"
	"time"
)

// pollInterval is how often Await asks the child process for its progress.
const pollInterval = 5 * time.Millisecond

// Workload is a set of workers, each with a subdirectory of its own. Its methods must not be called concurrently.
type Workload struct {
	dir   string
	child *exec.Cmd
	calls *rpc.Client
	// err is set once the child process has failed.
	err error
	// last is the latest progress, which includes the models after Stop.
	last Progress
}

// Start starts the workers in dir, which must exist. Await and Stop report a failure to start.
func Start(dir string, workers int, seed uint64) *Workload {
	w := &Workload{dir: dir, child: exec.Command("/proc/self/exe")}
	w.child.Env, w.child.Stderr = append(os.Environ(), childVariable+"=1"), os.Stderr
	in, inErr := w.child.StdinPipe()
	out, outErr := w.child.StdoutPipe()
	if w.err = errors.Join(inErr, outErr); w.err == nil {
		w.err = w.child.Start()
	}
	if w.err == nil {
		w.calls = rpc.NewClient(pipes{out, in})
		w.call("Start", Options{Dir: dir, Workers: workers, Seed: seed})
	}
	return w
}

type pipes struct {
	io.Reader
	io.WriteCloser
}

func (w *Workload) call(method string, argument any) {
	if w.err != nil || w.last.Models != nil {
		return
	}
	var progress Progress
	if err := w.calls.Call("Child."+method, argument, &progress); err != nil {
		w.err = fmt.Errorf("workload in %s: %s: %w", w.dir, method, err)
		return
	}
	w.last = progress
}

// Operations returns how many operations have completed.
func (w *Workload) Operations() int {
	w.call("Progress", true)
	total := 0
	for _, count := range w.last.Operations {
		total += count
	}
	return total
}

// Await waits until each worker has completed an operation that began after the call.
func (w *Workload) Await(ctx context.Context) error {
	w.call("Progress", true)
	before := slices.Clone(w.last.Operations)
	for i := 0; i < len(before) && w.err == nil; {
		if w.last.Operations[i] > before[i]+1 {
			i++
			continue
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("workload in %s: worker %d makes no progress: %w", w.dir, i, ctx.Err())
		case <-time.After(pollInterval):
			w.call("Progress", true)
		}
	}
	return w.err
}

// Stop waits for the running operations, which needs a master. It returns an error for each wrong result, and for each
// difference between the directory and the model.
func (w *Workload) Stop() []error {
	w.call("Stop", true)
	if w.calls != nil {
		w.err = errors.Join(w.err, w.calls.Close(), w.child.Wait())
		w.calls = nil
	}
	if w.err != nil {
		return []error{w.err}
	}
	var errs []error
	for _, text := range w.last.Errors {
		errs = append(errs, errors.New(text))
	}
	return append(errs, w.Verify(w.dir)...)
}

// Verify compares the model of a stopped workload with dir, which is its directory as seen through another mount.
func (w *Workload) Verify(dir string) []error {
	if w.last.Models == nil {
		return []error{fmt.Errorf("workload in %s has not stopped", w.dir)}
	}
	var errs []error
	for i, model := range w.last.Models {
		errs = append(errs, model.compare(workerDir(dir, i))...)
	}
	return errs
}
