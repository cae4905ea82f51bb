package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"antler/api/config"
	"antler/api/config/gen"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
)

// serve boots the cluster, runs the demo, and keeps the cluster running until ctx is done.
func serve(ctx context.Context, bootOnly bool) error {
	err := os.WriteFile(path("pid"), fmt.Appendf(nil, "%d\n", os.Getpid()), 0o644)
	if err != nil {
		return err
	}
	defer os.Remove(path("pid"))

	image, err := lab.SelectedImage(build)
	if err != nil {
		return err
	}

	seed := uint64(time.Now().UnixNano())

	cluster, err := lab.New(ctx, lab.Options{
		Dir: path("cluster"), Image: image, Agent: build + "/lab/agent", Seed: seed, Progress: os.Stdout,
	})
	if err != nil {
		return err
	}
	defer cluster.Close()

	err = gen.WriteClient(path("admin.yaml"), cluster.Admin)
	if err != nil {
		return err
	}

	d := &demo{cluster: cluster, seed: seed, bootOnly: bootOnly, figures: map[string]any{}}

	err = d.run(ctx)
	if err != nil {
		fmt.Printf("seed %d\n%s", seed, cluster.ConsoleTails())

		return err
	}

	stop, err := serveControl(ctx, cluster)
	if err != nil {
		return err
	}
	defer stop()

	err = os.WriteFile(path("done"), nil, 0o644)
	if err != nil {
		return err
	}

	<-ctx.Done()

	return nil
}

// demo holds the state of the demo and its measurements.
type demo struct {
	cluster *lab.Cluster
	seed    uint64
	figures map[string]any
	// bootOnly skips the power cut.
	bootOnly bool

	active, client *lab.Machine
	cutAt          time.Time
	workload       *lab.Workload
}

func (d *demo) run(ctx context.Context) error {
	steps := []struct {
		timeout time.Duration
		do      func(context.Context) error
	}{
		{15 * time.Minute, d.boot},
		{5 * time.Minute, d.write},
		{5 * time.Minute, d.cutPower},
		{15 * time.Minute, d.recover},
		{5 * time.Minute, d.check},
	}

	if d.bootOnly {
		steps = steps[:1]
	}

	for _, step := range steps {
		stepCtx, cancel := context.WithTimeout(ctx, step.timeout)
		err := step.do(stepCtx)

		cancel()

		if err != nil {
			return errors.Join(err, d.report(err))
		}
	}

	if !d.bootOnly {
		if err := d.report(nil); err != nil {
			return err
		}

		d.cluster.Logf("the cluster keeps running; the figures are in %s/reports/demo.json", build)
	}

	fmt.Printf(`
  export ANTLERCONFIG=%s
  build/bin/antlerctl status
  build/bin/antlerctl switchover
  build/bin/demo shell n1      # a root shell; MooseFS is mounted at %s
  build/bin/demo power off n1  # and: power on
  build/bin/demo link cut n2   # and: link restore
  make demo-stop               # stops the cluster
`, path("admin.yaml"), lab.MountPath)

	return nil
}

// progressInterval is the time between two progress lines of a step.
const progressInterval = 10 * time.Second

// logProgress logs the result of what every progressInterval, until stop is called.
func (d *demo) logProgress(what func() string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())

	go func() {
		ticker := time.NewTicker(progressInterval)
		defer ticker.Stop()

		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				d.cluster.Logf("%s", what())
			}
		}
	}()

	return cancel
}

// speed describes the lab.
func (d *demo) speed() string {
	if d.cluster.Image.Native() {
		return "in namespaces"
	}

	return "emulating arm64"
}

func (d *demo) boot(ctx context.Context) error {
	c := d.cluster
	begin := time.Now()

	stop := d.logProgress(func() string { return "waiting for an active master, which takes a few minutes under emulation" })
	defer stop()

	nodes := "n1 and n2 (DRBD replicas) and n3 (witness)"
	if c.Engine == config.ReplicationRaft {
		nodes = "n1, n2 and n3 (Raft replicas)"
	}

	c.Logf("booting %s with blank disks, %s", nodes, d.speed())

	err := c.PowerOn(ctx, c.Machines...)
	if err != nil {
		return err
	}

	d.active, err = c.AwaitServing(ctx, "")
	if err != nil {
		return err
	}

	d.figures["boot_to_serving_s"] = time.Since(begin).Round(100 * time.Millisecond).Seconds()
	stop()
	c.Logf("%s is active; the cluster formed automatically", d.active.Name)

	defer d.logProgress(func() string { return "waiting for all replicas and all three chunkservers" })()

	err = c.AwaitHealthy(ctx)
	if err != nil {
		return err
	}

	c.Logf("all replicas are up to date, three chunkservers are connected")

	return nil
}

func (d *demo) write(ctx context.Context) error {
	c := d.cluster

	dir, err := c.CreateVolume(ctx, d.active, "demo", 1<<30)
	if err != nil {
		return err
	}

	d.client = c.Machine(c.Others(d.active)[1])
	c.Logf("created the volume demo (1 GiB); %s writes files to it with fsync; the power is cut after 100 operations", d.client.Name)

	d.workload, err = d.client.StartWorkload(ctx, dir+"/files", d.seed, lab.LightLoad())
	if err != nil {
		return err
	}

	defer d.logProgress(func() string { return fmt.Sprintf("%d operations acknowledged so far", acknowledged(d.workload.Ops())) })()

	return d.workload.AwaitAcknowledged(ctx, time.Time{}, 100)
}

func (d *demo) cutPower(ctx context.Context) error {
	c := d.cluster
	marks := c.Marks()

	c.Logf("%d operations acknowledged so far; cutting the power of the active node %s", acknowledged(d.workload.Ops()), d.active.Name)

	at := c.PowerCut(d.active)
	d.cutAt = at

	stop := d.logProgress(func() string { return "waiting for the failover and for the client to resume" })
	defer stop()

	serving, err := c.AwaitServing(ctx, d.active.Name)
	if err != nil {
		return err
	}

	err = d.workload.AwaitAcknowledged(ctx, time.Now(), 50)
	if err != nil {
		return err
	}

	stop()

	ops := d.workload.Ops()
	gap, _ := history.LongestGap(ops)
	first := history.FirstAcknowledged(ops, at)
	events := append(c.EventsSince(marks, at), lab.Event{Time: first, Node: d.client.Name, Kind: "client: first acknowledged write"})
	timeline := lab.Timeline(at, events)

	c.Logf("%s is now active; timeline since the power cut:", serving.Name)
	lab.PrintTimeline(os.Stdout, timeline)
	c.Logf("the client's longest gap: %.1f s (on this machine, %s)", gap.Seconds(), d.speed())

	d.figures["gap_ms"] = gap.Milliseconds()
	d.figures["timeline"] = timeline

	return nil
}

func (d *demo) recover(ctx context.Context) error {
	c := d.cluster

	c.Logf("powering %s on again", d.active.Name)

	defer d.logProgress(func() string { return fmt.Sprintf("waiting for %s to boot and resync", d.active.Name) })()

	err := c.PowerOn(ctx, d.active)
	if err != nil {
		return err
	}

	err = c.AwaitCopies(ctx)
	if err != nil {
		return err
	}

	c.Logf("%s has resynced: all replicas are up to date again", d.active.Name)

	return nil
}

func (d *demo) check(ctx context.Context) error {
	c := d.cluster

	err := d.workload.Stop(ctx)
	if err != nil {
		return err
	}

	c.Logf("reading everything back")

	// Not the client, which has cached the data that it wrote.
	reader := c.Machine(c.Others(d.client)[0])

	err = reader.MountAgent(ctx)
	if err != nil {
		return err
	}

	before := reader.MessageCount()
	stop := d.logProgress(func() string {
		return fmt.Sprintf("still reading: %d files and directories so far", reader.MessageCount()-before)
	})
	result, err := d.workload.Check(ctx, reader, history.Window{From: d.cutAt, To: d.cutAt})

	stop()

	if err != nil {
		return err
	}

	lost := len(result.Lost) + len(result.Altered) + len(result.Undone)
	d.figures["acknowledged"], d.figures["lost"], d.figures["errors"] = result.Acknowledged, lost, result.Errors
	d.figures["interrupted"] = result.Interrupted
	c.Logf("%d operations acknowledged, %d lost, %d client errors", result.Acknowledged, lost, result.Errors)

	if result.Interrupted > 0 {
		c.Logf("%d unacknowledged operations that were in flight during the power cut failed", result.Interrupted)
	}

	if !result.OK() {
		return fmt.Errorf("lost %v, altered %v, undone %v", result.Lost, result.Altered, result.Undone)
	}

	if problems := c.MasterOverlaps(); len(problems) > 0 {
		return fmt.Errorf("two masters: %v", problems)
	}

	if faults := c.KernelFaults(); len(faults) > 0 {
		return fmt.Errorf("kernel faults: %v", faults)
	}

	return nil
}

// report writes build/reports/demo.json with the figures and, if the demo failed, the error.
func (d *demo) report(failed error) error {
	result := lab.Case{
		Name: "Demo", Promise: "no acknowledged operation is lost in a power cut of the active node", Passed: failed == nil, Figures: d.figures,
	}

	if failed != nil {
		result.Failures = []string{failed.Error()}
	}

	report := lab.Report{Name: "demo"}
	report.Add(result)

	return report.Write(build+"/reports", io.Discard)
}

func acknowledged(ops []history.Op) int {
	n := 0

	for _, op := range ops {
		if op.Acknowledged() {
			n++
		}
	}

	return n
}
