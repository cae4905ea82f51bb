package lab

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"antler/api/constants"
	"antler/qemu-tests/lab/history"
	"antler/qemu-tests/lab/native"
)

// Workload is a group of workers that run on one machine, in their own directory.
type Workload struct {
	machine *Machine
	dir     string
	// The workload's messages on the machine's port are those from index first up to, but excluding, until. until is 0
	// while more may arrive.
	first, until int
}

// ProgramDir is the directory in a guest with the agent and Options.Programs.
const ProgramDir = native.ProgramDir

// Agent is the path of the lab's client program in a guest.
const Agent = ProgramDir + "/agent"

// Load sets the intensity of a workload.
type Load struct {
	// Workers is the number of independent workers, each of which runs one operation at a time.
	Workers int
	// Think is the longest pause of a worker after an operation; up to that limit it pauses for as long as the
	// operation took. With 0 the workers saturate the machines, and three emulated nodes then cannot renew a lease of
	// 2.8 s in time.
	Think time.Duration
	// MinThink is the shortest pause, which limits the rate of a workload that runs for long.
	MinThink time.Duration
	// Mixed adds overwrites, larger files, extended attributes and reads, and operations on names, a file and a lock
	// that all clients of the file system share.
	Mixed bool
}

// LightLoad returns a load under which the workers pause for up to half of the time, and run at most 100 operations
// a second each.
func LightLoad() Load { return Load{Workers: 2, Think: time.Second, MinThink: 10 * time.Millisecond} }

// StartWorkload starts workers in dir on the machine.
func (m *Machine) StartWorkload(ctx context.Context, dir string, seed uint64, load Load) (*Workload, error) {
	// The machine may have rebooted.
	err := m.MountAgent(ctx)
	if err == nil {
		err = m.awaitMount(ctx, dir)
	}

	if err != nil {
		return nil, err
	}

	w := &Workload{machine: m, dir: dir, first: m.records.count()}

	master := ""
	if load.Mixed {
		master = fmt.Sprintf("%s:%d", FloatingAddress, constants.MasterClientPort)
	}

	_, err = m.console.Run(ctx, fmt.Sprintf("mkdir -p %s && (%s work %s %d %d %s:%s %s >/dev/null 2>&1 & echo $! > /run/workload.pid)", dir, Agent, dir, seed, load.Workers, load.MinThink, load.Think, master))
	if err != nil {
		return nil, fmt.Errorf("start the workload on %s: %w", m.Name, err)
	}

	return w, nil
}

// awaitMount waits until the node-wide mount works, if dir is in it. A mount that has not reached a master since it
// started answers EIO instead of waiting.
func (m *Machine) awaitMount(ctx context.Context, dir string) error {
	if !strings.HasPrefix(dir, MountPath+"/") || m.image.plain {
		return nil
	}

	_, err := m.console.Run(ctx, "until stat "+MountPath+"/volumes >/dev/null 2>&1; do sleep 0.2; done")

	return err
}

// FollowWorkload records a workload that the caller starts on the machine with "agent work", and whose files are in
// dir. Stop does not work for it.
func (m *Machine) FollowWorkload(dir string) *Workload {
	return &Workload{machine: m, dir: dir, first: m.records.count()}
}

// Ops returns the operations so far, timed by the host's clock. Each appears once, with its result if it has returned.
func (w *Workload) Ops() []history.Op {
	messages, _ := w.machine.records.from(w.first)
	if w.until > 0 {
		messages = messages[:w.until-w.first]
	}

	var ops []history.Op

	index := map[int]int{}

	for _, message := range messages {
		if message.Op == nil {
			continue
		}

		op := *message.Op
		op.Client = fmt.Sprintf("%s/%d", w.dir, op.Worker)

		if i, known := index[op.ID]; known {
			ops[i] = op

			continue
		}

		index[op.ID] = len(ops)
		ops = append(ops, op)
	}

	return ops
}

// AwaitAcknowledged waits until n operations that began after since were
// acknowledged.
func (w *Workload) AwaitAcknowledged(ctx context.Context, since time.Time, n int) error {
	acknowledged := 0

	_, err := w.machine.records.wait(ctx, w.first, func(m history.Message) bool {
		if m.Op != nil && m.Op.Acknowledged() && m.Op.Start > since.UnixNano() {
			acknowledged++
		}

		return acknowledged >= n
	})
	if err != nil {
		return fmt.Errorf("wait for %d acknowledged operations on %s, %d so far: %w", n, w.machine.Name, acknowledged, err)
	}

	return nil
}

// Stop stops the workers after their current operation.
func (w *Workload) Stop(ctx context.Context) error {
	_, err := w.machine.console.Run(ctx, "kill -TERM $(cat /run/workload.pid)")
	if err != nil {
		return fmt.Errorf("stop the workload: %w", err)
	}

	return w.AwaitStopped(ctx)
}

// AwaitStopped waits until the workers have reported that they stopped.
func (w *Workload) AwaitStopped(ctx context.Context) error {
	_, err := w.machine.records.wait(ctx, w.first, func(m history.Message) bool { return m.End == "work" })
	if err != nil {
		return fmt.Errorf("wait for the workload to stop: %w", err)
	}

	return nil
}

// Machine returns the machine on which the workload runs.
func (w *Workload) Machine() *Machine { return w.machine }

// Seal ends the workload's record after it has stopped or its machine has gone down. Later messages from the machine
// belong to another workload.
func (w *Workload) Seal() { w.until = w.machine.records.count() }

// Alive reports whether the workers still run.
func (w *Workload) Alive(ctx context.Context) bool {
	_, err := w.machine.console.Run(ctx, "kill -0 $(cat /run/workload.pid)")

	return err == nil
}

// Died reports whether the workers have exited although the machine did not reboot, which would have emptied /run.
func (w *Workload) Died(ctx context.Context) bool {
	_, err := w.machine.console.Run(ctx, "test -e /run/workload.pid && ! kill -0 $(cat /run/workload.pid)")

	return err == nil
}

// killTimeout bounds the kill command, not the exit of the workers.
const killTimeout = 10 * time.Second

// Kill kills the workers in the middle of their operations, so that a failed test leaves the machine free for the
// next.
func (w *Workload) Kill() {
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()

	_, _ = w.machine.console.Run(ctx, "kill -KILL $(cat /run/workload.pid); true")
}

// AwaitExit waits until the agent process is gone. A worker that is blocked on its mount survives even SIGKILL, and
// the next workload needs the record port.
func (w *Workload) AwaitExit(ctx context.Context) error {
	_, err := w.machine.console.Run(ctx, "while kill -0 $(cat /run/workload.pid) 2>/dev/null; do sleep 1; done")

	return err
}

// Check reads all files back on the machine on, and compares them with the acknowledged operations.
func (w *Workload) Check(ctx context.Context, on *Machine, faults ...history.Window) (history.Result, error) {
	err := on.writeHeads(ctx, history.Heads(w.Ops()))
	if err != nil {
		return history.Result{}, fmt.Errorf("read back on %s: %w", on.Name, err)
	}

	err = on.awaitMount(ctx, w.dir)
	if err != nil {
		return history.Result{}, fmt.Errorf("read back on %s: %w", on.Name, err)
	}

	first := on.records.count()

	_, err = on.console.Run(ctx, fmt.Sprintf("%s walk %s $(cat %s)", Agent, w.dir, headsFile))
	if err != nil {
		return history.Result{}, fmt.Errorf("read back on %s: %w", on.Name, err)
	}

	messages, err := on.records.wait(ctx, first, func(m history.Message) bool { return m.End == "walk" })
	if err != nil {
		return history.Result{}, fmt.Errorf("read back on %s: %w", on.Name, err)
	}

	var found []history.Entry

	for _, message := range messages {
		switch entry := message.Entry; {
		case entry == nil:
		case entry.Path != ".":
			found = append(found, *entry)
		case entry.Err != "" && !strings.HasSuffix(entry.Err, syscall.ENOENT.Error()):
			return history.Result{}, fmt.Errorf("read back on %s: %s", on.Name, entry.Err)
		}
	}

	result := history.Check(w.Ops(), found, faults...)
	if result.Acknowledged == 0 {
		return result, errors.New("no operation was acknowledged, so there is nothing to check")
	}

	return result, nil
}

// MessageCount returns the number of messages from the machine's agent so far. It grows with every operation and with
// every file that is read back.
func (m *Machine) MessageCount() int { return m.records.count() }

// headsFile holds the PATH=N arguments of "agent walk".
const headsFile = "/run/workload.heads"

// writeHeads writes headsFile in batches, because a terminal limits the length of a line.
func (m *Machine) writeHeads(ctx context.Context, sizes map[string]int) error {
	const batchSize = 50

	_, err := m.console.Run(ctx, ": > "+headsFile)

	for paths := range slices.Chunk(slices.Sorted(maps.Keys(sizes)), batchSize) {
		if err != nil {
			return err
		}

		line := "echo"
		for _, path := range paths {
			line += fmt.Sprintf(" %s=%d", path, sizes[path])
		}

		_, err = m.console.Run(ctx, line+" >> "+headsFile)
	}

	return err
}
