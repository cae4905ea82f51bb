package workload

import (
	"fmt"
	"math/rand/v2"
	"net/rpc"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
)

// childVariable makes any program that imports this package act as the child process.
const childVariable = "ANTLER_WORKLOAD_CHILD"

func init() {
	if os.Getenv(childVariable) == "" {
		return
	}
	if err := rpc.Register(new(Child)); err != nil {
		panic(err)
	}
	// The parent closes the pipe after Stop, or by exiting.
	rpc.ServeConn(pipes{os.Stdin, os.Stdout})
	os.Exit(0)
}

// Options are the arguments of Start.
type Options struct {
	Dir     string
	Workers int
	Seed    uint64
}

// Progress is the reply to each call of Child.
type Progress struct {
	// Operations counts the completed operations of each worker.
	Operations []int
	// Errors and Models are set by Stop.
	Errors []string
	Models []Model
}

// Child is the child process's side of a Workload. It is exported for net/rpc.
type Child struct {
	workers []*worker
	stopped atomic.Bool
	running sync.WaitGroup
}

// Start starts the workers.
func (c *Child) Start(options Options, out *Progress) error {
	for i := range options.Workers {
		w := &worker{parent: workerDir(options.Dir, i), random: rand.New(rand.NewPCG(options.Seed, uint64(i)))}
		if err := w.nextRound(); err != nil {
			return err
		}
		c.workers = append(c.workers, w)
	}
	for _, w := range c.workers {
		c.running.Go(func() {
			for !c.stopped.Load() {
				w.step()
			}
		})
	}
	return c.Progress(true, out)
}

// Progress counts the operations.
func (c *Child) Progress(_ bool, out *Progress) error {
	for _, w := range c.workers {
		out.Operations = append(out.Operations, int(w.operations.Load()))
	}
	return nil
}

// Stop stops the workers and returns their results.
func (c *Child) Stop(_ bool, out *Progress) error {
	c.stopped.Store(true)
	c.running.Wait()
	for _, w := range c.workers {
		out.Errors, out.Models = append(out.Errors, w.errors...), append(out.Models, w.model)
	}
	return c.Progress(true, out)
}

func workerDir(dir string, worker int) string {
	return filepath.Join(dir, fmt.Sprint("worker", worker))
}
