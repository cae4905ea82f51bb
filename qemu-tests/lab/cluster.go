package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"antler/api/config"
	"antler/api/config/gen"
	"antler/api/constants"
)

// Cluster is the machines n1, n2 and so on, which all store chunks and mount MooseFS. With DRBD, n1 and n2 hold the
// replicas and n3 is the witness. With the raft engine, all are metadata nodes.
type Cluster struct {
	Options

	Machines []*Machine
	Switch   *Switch
	// Admin is a client configuration that reaches the nodes from this host.
	Admin *config.Client
	// file is the cluster file from which the machines' configuration was last generated.
	file *gen.ClusterFile

	// listeners are the ports that are relayed to and from native machines.
	listeners []net.Listener

	start time.Time
	// reinstalled is when the cluster was last reinstalled, which restarts its epochs: see Reinstall.
	reinstalled time.Time
	// labEvents are the lab's own events, by machine.
	labEvents map[string][]Event
	// fillDir is the directory to which Fill has added filledFiles.
	fillDir     string
	filledFiles int
}

// FloatingAddress is the floating IPv4 address of the cluster's master.
const FloatingAddress = "10.77.0.10"

// MountPath is the node-wide mount on every machine.
const MountPath = constants.MountPath

// New creates the machines and their disks. It does not start them.
func New(ctx context.Context, options Options) (*Cluster, error) {
	err := options.complete()
	if err != nil {
		return nil, err
	}

	c := &Cluster{Options: options, Switch: NewSwitch(options.Seed), start: time.Now(), labEvents: map[string][]Event{}}

	err = os.RemoveAll(options.Dir)
	if err != nil {
		return nil, err
	}

	// The path is passed to QEMU, and is part of socket names, whose length is limited.
	c.Dir, err = filepath.Abs(options.Dir)
	if err != nil {
		return nil, err
	}

	err = os.MkdirAll(c.Dir, 0o755)
	if err != nil {
		return nil, err
	}

	if c.Image.Native() {
		if err = c.Switch.useBridge(); err == nil {
			err = c.relayHostPorts()
		}
	} else {
		err = c.makeToolsDisk(ctx)
	}

	for i := 1; err == nil && i <= c.Nodes; i++ {
		err = c.addMachine(i)
	}

	if err == nil {
		err = c.flash(ctx)
	}

	if err != nil {
		c.Close()

		return nil, err
	}

	return c, nil
}

func (c *Cluster) toolsDisk() string { return filepath.Join(c.Dir, "tools.img") }

// makeToolsDisk creates the disk from which emulated machines mount ProgramDir.
func (c *Cluster) makeToolsDisk(ctx context.Context) error {
	arguments := append([]string{c.Agent}, c.Programs...)
	arguments = append(arguments, c.toolsDisk(), "-noappend", "-quiet", "-no-progress")

	output, err := exec.CommandContext(ctx, "mksquashfs", arguments...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("create the agent's disk: %w: %s", err, output)
	}

	return nil
}

func (c *Cluster) addMachine(index int) error {
	m := &Machine{
		Name: fmt.Sprintf("n%d", index), image: c.Image, loader: c.Loader, index: index, toolsDisk: c.toolsDisk(), console: newConsole(),
		reachHost: len(c.HostPorts) > 0, onePort: c.OnePort, memory: cmp.Or(c.MemoryMiB, c.Image.memory()),
		replica: cmp.Or(c.ReplicaSize, ReplicaSize), random: rand.New(rand.NewPCG(c.Seed, uint64(index))), caches: c.Caches,
		patience: patience(c.Engine, c.Image.Native()), Forwarded: map[int]int{}, spares: c.SpareDisks,
	}
	m.Dir = filepath.Join(c.Dir, m.Name)

	err := os.MkdirAll(m.Dir, 0o755)
	if err != nil {
		return err
	}

	m.records, err = newRecordPort(filepath.Join(m.Dir, "records.jsonl"))
	if err != nil {
		return err
	}

	c.Machines = append(c.Machines, m)

	if c.Image.Native() {
		return c.equipNative(m)
	}

	return c.equipEmulated(m)
}

// Logf prints a progress line, prefixed with the time since the cluster was created.
func (c *Cluster) Logf(format string, args ...any) {
	fmt.Fprintf(c.Progress, "%7.1f s  %s\n", time.Since(c.start).Seconds(), fmt.Sprintf(format, args...))
}

// Machine returns the machine called name.
func (c *Cluster) Machine(name string) *Machine {
	for _, m := range c.Machines {
		if m.Name == name {
			return m
		}
	}

	return nil
}

// Others returns the names of all machines but m.
func (c *Cluster) Others(m *Machine) []string {
	var names []string

	for _, other := range c.Machines {
		if other != m {
			names = append(names, other.Name)
		}
	}

	return names
}

// Close powers off every machine and closes the switch.
func (c *Cluster) Close() {
	for _, m := range c.Machines {
		m.PowerCut()
	}

	for _, listener := range c.listeners {
		listener.Close()
	}

	c.Switch.Close()
}

// PowerCut cuts the power of the machines at the same time, records that as events, and returns the time of the cut.
func (c *Cluster) PowerCut(machines ...*Machine) time.Time {
	var group sync.WaitGroup

	at := time.Now()

	for _, m := range machines {
		group.Go(func() { m.PowerCut() })
	}

	group.Wait()

	for _, m := range machines {
		c.labEvents[m.Name] = append(c.labEvents[m.Name], Event{Time: at, Node: m.Name, Kind: powerCutKind, Message: "power cut"})
		c.Logf("%s: power cut", m.Name)
	}

	return at
}

// PowerOn starts the machines, waits until antlerd runs on each, and mounts the agent.
func (c *Cluster) PowerOn(ctx context.Context, machines ...*Machine) error {
	marks := map[string]int{}

	for _, m := range machines {
		marks[m.Name] = m.console.Len()

		err := m.PowerOn()
		if err != nil {
			return err
		}
	}

	for _, m := range machines {
		err := m.awaitBoot(ctx, marks[m.Name])
		if err != nil {
			return fmt.Errorf("%w\n%s", err, tail(m))
		}

		c.Logf("%s: booted", m.Name)
	}

	return nil
}

// awaitBoot waits for antlerd and the console shell, if the image has them. from is the console's position at power-on.
func (m *Machine) awaitBoot(ctx context.Context, from int) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	go func(exited <-chan struct{}) {
		select {
		case <-exited:
			cancel(errors.New("the machine is off"))
		case <-ctx.Done():
		}
	}(m.exited)

	// The first event shows that antlerd runs, and the console shell starts before it.
	if !m.image.plain {
		_, err := m.console.Wait(ctx, from, func(line string) bool { return strings.Contains(line, eventPrefix) })
		if err != nil {
			return fmt.Errorf("wait for antlerd on %s: %w", m.Name, context.Cause(ctx))
		}
	}

	// Talos has no console shell.
	if m.image.talos {
		return nil
	}

	return m.MountAgent(ctx)
}

// MountAgent mounts the disk with the agent, unless it is already mounted. A reboot unmounts it.
func (m *Machine) MountAgent(ctx context.Context) error {
	_, err := m.console.Run(ctx, "[ -x "+Agent+" ] || { mkdir -p "+ProgramDir+" && mount -t squashfs -o ro /dev/disk/by-id/virtio-lab "+ProgramDir+"; }")
	if err != nil {
		return fmt.Errorf("mount the agent on %s: %w", m.Name, err)
	}

	return nil
}

func tail(m *Machine) string {
	var b strings.Builder

	for _, line := range m.console.Tail(40) {
		fmt.Fprintf(&b, "  %s %s | %s\n", line.At.Format("15:04:05.000"), m.Name, line.Text)
	}

	return b.String()
}

// ConsoleTails returns the last lines of every console.
func (c *Cluster) ConsoleTails() string {
	var b strings.Builder

	for _, m := range c.Machines {
		fmt.Fprintf(&b, "--- console of %s (all of it in %s)\n%s", m.Name, filepath.Join(m.Dir, "console.log"), tail(m))
	}

	return b.String()
}

// Marks returns the current position of each console, by machine name.
func (c *Cluster) Marks() map[string]int {
	marks := map[string]int{}
	for _, m := range c.Machines {
		marks[m.Name] = m.console.Len()
	}

	return marks
}

// EventsSince returns the events of all nodes after the marks, and the lab's own events from since on.
func (c *Cluster) EventsSince(marks map[string]int, since time.Time) []Event {
	var events []Event

	for _, m := range c.Machines {
		events = append(events, m.console.Events(marks[m.Name])...)
		events = append(events, m.console.resets(marks[m.Name], m.Name)...)

		for _, cut := range c.labEvents[m.Name] {
			if !cut.Time.Before(since) {
				events = append(events, cut)
			}
		}
	}

	return events
}
