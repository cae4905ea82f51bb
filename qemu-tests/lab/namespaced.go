package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"

	"antler/api/constants"
	"antler/api/events"
	"antler/qemu-tests/lab/native"
)

// namespaced is the hardware of a native machine.
type namespaced struct {
	*Machine

	network    *native.Network
	programs   []string
	diskFaults bool
	// current is the latest power-on, or nil.
	current atomic.Pointer[native.Machine]
}

// units are the image's containerd.service and antlerd.service. The nice value of antlerd's autogroup stands for its
// CPUWeight.
var units = []native.Unit{
	{Name: "containerd", Script: "exec nice -n -10 containerd --log-level warn"},
	{Name: "antlerd", Script: "echo 1000000 >/proc/self/timerslack_ns; { echo -3 >/proc/self/autogroup; } 2>/dev/null; exec nice -n -20 antlerd run"},
}

// stateDiskSize is the size of a native machine's system disk, which holds only /var.
const stateDiskSize = 4 << 30

// equipNative makes m a native machine.
func (c *Cluster) equipNative(m *Machine) (err error) {
	n := &namespaced{Machine: m, network: c.Switch.bridge, diskFaults: c.DiskFaults || c.Caches}
	m.hardware, m.console.hostClock, m.records.hostClock = n, true, true

	c.Switch.plugNative(m.Name, m.index)

	if m.image.Root, err = filepath.Abs(m.image.Root); err != nil {
		return err
	}

	for _, program := range c.Programs {
		if program, err = filepath.Abs(program); err != nil {
			return err
		}

		n.programs = append(n.programs, program)
	}

	for _, port := range c.Forwards {
		if m.Forwarded[port], err = c.forward(n, port); err != nil {
			return err
		}
	}

	m.APIPort, err = c.forward(n, constants.APIPort)

	return err
}

// forward returns a port on 127.0.0.1 that leads to the machine's port.
func (c *Cluster) forward(m *namespaced, port int) (int, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}

	c.relay(listener, func() (net.Conn, error) {
		running := m.current.Load()
		if running == nil {
			return nil, fmt.Errorf("%s is off", m.Name)
		}

		return running.Dial(port)
	})

	return listener.Addr().(*net.TCPAddr).Port, nil
}

// flash puts the configuration where `antlerd prepare` stores the one that it imports from a boot partition.
func (m *namespaced) flash(ctx context.Context, configFile, _ string, withReplica bool) error {
	content := filepath.Join(m.Dir, "state")
	stored := filepath.Join(content, "lib/antler/etc/config.yaml")

	defer func() { _ = os.RemoveAll(content) }()

	err := errors.Join(os.MkdirAll(filepath.Dir(stored), 0o755), copyFile(configFile, stored), os.Chmod(stored, 0o600), blank(m.system(), stateDiskSize))
	if err != nil {
		return fmt.Errorf("flash %s: %w", m.Name, err)
	}

	output, err := exec.CommandContext(ctx, "mkfs.ext4", "-q", "-m", "0", "-i", "65536", "-d", content, m.system()).CombinedOutput()
	if err != nil {
		return fmt.Errorf("flash %s: mkfs.ext4: %w: %s", m.Name, err, output)
	}

	return m.addDataDisks(withReplica)
}

func (m *namespaced) spec() native.Spec {
	spec := native.Spec{
		Name: m.Name, Port: m.index, Dir: m.Dir, Root: m.image.Root, MAC: mac(m.index), Programs: m.programs,
		Addresses:  []netip.Prefix{netip.MustParsePrefix(address(m.index) + "/24"), netip.MustParsePrefix(fmt.Sprintf("fd77::1%d/64", m.index))},
		DiskFaults: m.diskFaults, FlushTime: time.Duration(m.flushTime.Load()), Seed: m.random.Uint64(),
	}

	if m.patience != "" {
		spec.Cmdline = "antler.patience=" + m.patience
	}

	if !m.image.plain {
		spec.Units = units
	}

	mounts := map[string]string{"system": "/var", "replica": ReplicaMount}
	for _, d := range m.disks {
		spec.Disks = append(spec.Disks, native.Disk{Serial: d.serial, File: d.file, Mount: mounts[d.serial]})
	}

	return spec
}

func (m *namespaced) powerOn() error {
	if m.NoClock {
		return errors.New("a native machine has the host's clock: use LAB=qemu")
	}

	log, err := os.OpenFile(filepath.Join(m.Dir, "console.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}

	running, err := m.network.PowerOn(m.spec())
	if err != nil {
		return errors.Join(err, log.Close())
	}

	exited := make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())

	m.exited = exited
	m.current.Store(running)

	go m.resetOnFence(ctx, running, m.console.Len())

	m.console.attach(loggedConn{running.Console, log})
	m.records.attach(running.Records)

	go func() {
		<-running.Off()
		cancel()
		m.console.drain()
		log.Close()
		close(exited)
	}()

	return nil
}

// resetOnFence resets the machine whenever antlerd announces a self-fence. The machine has no /proc/sysrq-trigger that
// antlerd could use, because that would reset the host.
func (m *namespaced) resetOnFence(ctx context.Context, running *native.Machine, from int) {
	fence := func(line string) bool {
		event, ok := ParseEvent(line)

		return ok && event.Kind == string(events.NodeFence)
	}

	for ; ; from = m.console.Len() {
		if _, err := m.console.Wait(ctx, from, fence); err != nil {
			return
		}

		// The second request returns after the reset, so that one fence does not cause two.
		if running.Do(native.Request{Op: native.OpReset}) != nil || running.Do(native.Request{Op: native.OpPID}) != nil {
			return
		}
	}
}

// loggedConn copies what is read from a connection to a log.
type loggedConn struct {
	net.Conn

	log io.Writer
}

func (c loggedConn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)
	_, _ = c.log.Write(data[:n])

	return n, err
}

func (m *namespaced) powerCut() { m.current.Load().PowerCut() }

func (m *namespaced) do(request native.Request) error {
	if !m.On() {
		return fmt.Errorf("%s: %s: the machine is off", m.Name, request.Op)
	}

	return m.current.Load().Do(request)
}

func (m *namespaced) pause(on bool) error { return m.do(native.Request{Op: native.OpPause, On: on}) }

func (m *namespaced) pid() int {
	if !m.On() {
		return 0
	}

	pid, _ := m.current.Load().PID()

	return pid
}

func (m *namespaced) stallDisk(serial string, stall bool) error {
	return m.do(native.Request{Op: native.OpStall, Disk: serial, On: stall})
}

func (m *namespaced) breakDisk(serial, requests string) error {
	if requests == "read" {
		return m.do(native.Request{Op: native.OpBreakReads, Disk: serial})
	}

	return m.do(native.Request{Op: native.OpBreakWrites, Disk: serial})
}

func (m *namespaced) lieAboutFlushes(serial string) error {
	return m.do(native.Request{Op: native.OpIgnoreFlushes, Disk: serial})
}

func (m *namespaced) slowFlushes(each time.Duration) error {
	// The next power-on reads Machine.flushTime.
	if !m.On() {
		return nil
	}

	return m.do(native.Request{Op: native.OpSlowFlushes, Duration: each})
}

func (m *namespaced) dumpBlockedTasks() error {
	ctx, cancel := context.WithTimeout(context.Background(), logsTimeout)
	defer cancel()

	_, err := m.console.Run(ctx, "ps -o pid,stat,comm | grep ' D'; true")

	return err
}

// Command returns a command that runs a program in a native machine, apart from its console. It fails to start if the
// machine is emulated or off.
func (m *Machine) Command(ctx context.Context, args ...string) *exec.Cmd {
	if n, ok := m.hardware.(*namespaced); ok && m.On() {
		return n.current.Load().Command(ctx, args...)
	}

	return &exec.Cmd{Err: fmt.Errorf("run a program on %s: it is not a running native machine", m.Name)}
}
