package lab

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"antler/qemu-tests/lab/native"
)

// Machine is a node's computer, emulated or native, with the state that outlives a power cut.
type Machine struct {
	Name string
	// Dir holds its disks, sockets and console log.
	Dir string
	// APIPort on 127.0.0.1 is forwarded to the guest's API over a path that the Switch cannot cut.
	APIPort int
	// TalosPort is forwarded to the Talos API in the same way. It is 0 without Talos.
	TalosPort int
	// Forwarded maps each guest port in Options.Forwards to the port on 127.0.0.1 that is forwarded to it.
	Forwarded map[int]int
	// NoClock emulates a board without a battery-backed clock: every boot starts at a date in the past.
	NoClock bool

	image     Image
	loader    string
	index     int
	disks     []disk
	spares    []string
	toolsDisk string
	reachHost bool
	onePort   bool
	memory    int
	replica   int64
	patience  string

	// caches gives the replica disk a volatile write cache; random decides which cached blocks survive a power cut.
	caches bool
	// flushTime is the duration of each flush of a cached disk, in nanoseconds: see SlowFlushes.
	flushTime atomic.Int64
	random    *rand.Rand

	hardware hardware
	// exited is closed when the machine is off, and nil before its first power-on.
	exited  chan struct{}
	console *Console
	records *recordPort
	// statusConn is the connection of the last successful status call. It is nil while a call uses it.
	statusConn atomic.Pointer[grpc.ClientConn]
}

// hardware is what differs between the two labs. Machine's methods of the same names describe it.
type hardware interface {
	// flash creates the machine's disks: the system disk with the configuration, and blank data disks.
	flash(ctx context.Context, configFile, antlerctl string, withReplica bool) error
	powerOn() error
	// powerCut need not wait until the machine is off.
	powerCut()
	pause(on bool) error
	pid() int
	stallDisk(serial string, stall bool) error
	breakDisk(serial, requests string) error
	// unplugDisk returns the shell command that plugs the disk in again.
	unplugDisk(ctx context.Context, serial string) (string, error)
	lieAboutFlushes(serial string) error
	slowFlushes(each time.Duration) error
	dumpBlockedTasks() error
}

// address returns the machine's IPv4 address on the cluster network.
func address(index int) string { return fmt.Sprintf("10.77.0.1%d", index) }

// mac returns the MAC address of the machine's interface on the cluster network.
func mac(index int) string { return fmt.Sprintf("52:54:00:77:00:%02x", index) }

// PowerOn starts the machine with its current disks.
func (m *Machine) PowerOn() error {
	if m.On() {
		return fmt.Errorf("power on %s: it is on already", m.Name)
	}

	return m.hardware.powerOn()
}

// On reports whether the machine has power.
func (m *Machine) On() bool {
	if m.exited == nil {
		return false
	}

	select {
	case <-m.exited:
		return false
	default:
		return true
	}
}

// AwaitOff waits until the machine has powered itself off.
func (m *Machine) AwaitOff(ctx context.Context) error {
	select {
	case <-m.exited:
		return nil
	case <-ctx.Done():
		return errors.Join(fmt.Errorf("%s did not power off: %w: its console lists the blocked tasks", m.Name, ctx.Err()), m.DumpBlockedTasks())
	}
}

// PowerCut cuts the machine's power, and returns the time of the cut.
func (m *Machine) PowerCut() time.Time {
	now := time.Now()

	if m.On() {
		m.hardware.powerCut()
		<-m.exited
	}

	m.closeConnection()

	return now
}

// PID returns the host's process ID of the machine's QEMU, or of a native machine's init.
func (m *Machine) PID() int { return m.hardware.pid() }

// Interface returns the name of the machine's interface on the cluster network.
func (m *Machine) Interface() string {
	if m.image.Native() {
		return native.InterfaceName
	}

	return "enp0s1"
}

// Console returns the machine's console.
func (m *Machine) Console() *Console { return m.console }

// Pause suspends the whole machine. The clock of a native machine keeps running.
func (m *Machine) Pause() error { return m.hardware.pause(true) }

// Resume resumes a paused machine.
func (m *Machine) Resume() error { return m.hardware.pause(false) }

// DumpBlockedTasks prints the machine's uninterruptible tasks on its console.
func (m *Machine) DumpBlockedTasks() error { return m.hardware.dumpBlockedTasks() }
