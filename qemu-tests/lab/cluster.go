package lab

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"antler/api/config"
	"antler/api/config/gen"
	"antler/api/constants"
)

// Options configure a cluster.
type Options struct {
	// Dir holds all files of the cluster. New deletes its previous contents.
	Dir string
	// Image is the image to boot. Agent is the path of the guest's client program.
	Image Image
	Agent string
	// Nodes is the number of machines, 1 or 3. The default is 3.
	Nodes int
	// Antlerctl is the binary that flashes the image to the machines' disks. If it is empty, the image is copied,
	// which is faster.
	Antlerctl string
	// ConfigGenerator is the antlerctl binary that generates the first configuration, such as an older version. If it is
	// empty, the lab generates the configuration in process.
	ConfigGenerator string
	// Loader is the boot loader that boots from the machines' disks, usually the constant Loader. If it is empty, QEMU
	// loads the image's kernel directly, which is faster.
	Loader string
	// Programs are made available in the machines next to the agent, in ProgramDir.
	Programs []string
	// Durability is the cluster's metadata durability. Empty selects the product's default.
	Durability config.Durability
	// Backup schedules metadata backups. The zero value disables them.
	Backup config.Backup
	// Kubernetes is the cluster's Kubernetes setting. The zero value disables it.
	Kubernetes config.Kubernetes
	// ReachHost lets the machines connect to this host's loopback addresses, at
	// controlplane.Gateway.
	ReachHost bool
	// OnePort gives a single machine only one network interface, as on a board, and leaves it out of the
	// configuration. The Switch cannot cut it.
	OnePort bool
	// Forwards are guest TCP ports that are forwarded from this host: see Machine.Forwarded.
	Forwards []int
	// MemoryMiB is the memory of each machine. The default is 1536, or 2048 with Talos.
	MemoryMiB int
	// ReplicaSize is the size of each replica disk in bytes. The default is the constant ReplicaSize.
	ReplicaSize int64
	// Caches gives the replica disks a volatile write cache: see cachedDisk. CACHES=1 in the environment enables it
	// for every cluster.
	Caches bool
	// Seed determines the workloads, the switch's packet loss, and which cached blocks survive a power cut.
	Seed uint64
	// Progress receives the progress log.
	Progress io.Writer
}

// Cluster is three machines: n1 and n2 hold the replicas, and n3 is the witness. All of them store chunks and mount
// MooseFS. A cluster of one machine is n1 alone.
type Cluster struct {
	Options

	Machines []*Machine
	Switch   *Switch
	// Admin is a client configuration that reaches the nodes from this host.
	Admin *config.Client
	// file is the cluster file from which the machines' configuration was last generated.
	file *gen.ClusterFile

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
	c := &Cluster{Options: options, Switch: NewSwitch(options.Seed), start: time.Now(), labEvents: map[string][]Event{}}

	c.Caches = c.Caches || os.Getenv("CACHES") != ""

	if c.Nodes == 0 {
		c.Nodes = 3
	}

	err := os.RemoveAll(options.Dir)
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

	tools := filepath.Join(c.Dir, "tools.img")

	arguments := append([]string{options.Agent}, options.Programs...)
	arguments = append(arguments, tools, "-noappend", "-quiet", "-no-progress")

	output, err := exec.CommandContext(ctx, "mksquashfs", arguments...).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("create the agent's disk: %w: %s", err, output)
	}

	for i := range c.Nodes {
		err = c.addMachine(i+1, tools)
		if err != nil {
			return nil, err
		}
	}

	return c, c.flash(ctx)
}

func (c *Cluster) addMachine(index int, tools string) error {
	m := &Machine{
		Name: fmt.Sprintf("n%d", index), image: c.Image, loader: c.Loader, index: index, toolsDisk: tools, console: newConsole(),
		reachHost: c.ReachHost, onePort: c.OnePort, memory: cmp.Or(c.MemoryMiB, c.Image.memory()),
		replica: cmp.Or(c.ReplicaSize, ReplicaSize), random: rand.New(rand.NewPCG(c.Seed, uint64(index))), caches: c.Caches,
	}
	m.Dir = filepath.Join(c.Dir, m.Name)

	err := os.MkdirAll(m.Dir, 0o755)
	if err != nil {
		return err
	}

	m.APIPort, err = freePort()
	if err != nil {
		return err
	}

	if c.Image.talos {
		m.TalosPort, err = freePort()
		if err != nil {
			return err
		}
	}

	m.Forwarded = map[int]int{}

	for _, port := range c.Forwards {
		m.Forwarded[port], err = freePort()
		if err != nil {
			return err
		}
	}

	m.records, err = newRecordPort(filepath.Join(m.Dir, "records.jsonl"))
	if err != nil {
		return err
	}

	c.Machines = append(c.Machines, m)

	return c.Switch.Plug(m.Name, filepath.Join(m.Dir, "network.sock"))
}

// freePort returns a TCP port on the loopback address that is not in use.
func freePort() (int, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer listener.Close()

	return listener.Addr().(*net.TCPAddr).Port, nil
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

	c.Switch.Close()
}

// PowerCut cuts the machine's power, records that as an event, and returns the time of the cut.
func (c *Cluster) PowerCut(m *Machine) time.Time {
	at := m.PowerCut()
	c.labEvents[m.Name] = append(c.labEvents[m.Name], Event{Time: at, Node: m.Name, Kind: powerCutKind, Message: "power cut"})
	c.Logf("%s: power cut", m.Name)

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
		// The first event shows that antlerd runs, and the console shell starts before it.
		_, err := m.console.Wait(ctx, marks[m.Name], func(line string) bool { return strings.Contains(line, eventPrefix) })
		if err != nil {
			return fmt.Errorf("wait for antlerd on %s: %w\n%s", m.Name, err, tail(m))
		}

		// Talos has no console shell.
		if !c.Image.talos {
			err = m.MountAgent(ctx)
		}

		if err != nil {
			return fmt.Errorf("%w\n%s", err, tail(m))
		}

		c.Logf("%s: antlerd is running", m.Name)
	}

	return nil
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
