package native

import (
	"net/netip"
	"time"
)

// Paths in a machine.
const (
	// ProgramPath is the program in the subdirectory node.
	ProgramPath = "/usr/lib/lab/node"
	// AgentPath is the lab's client program.
	AgentPath = "/usr/lib/lab/agent"
	// StockMasterPath is Debian's mfsmaster.
	StockMasterPath = "/usr/lib/lab/stock/mfsmaster"
	// StockMountPath is Debian's mfsmount.
	StockMountPath = "/usr/lib/lab/stock/mfsmount"
	// ProgramDir has the agent and Spec.Programs.
	ProgramDir = "/run/lab"
)

// InterfaceName is a machine's network interface.
const InterfaceName = "eth0"

// DevicePath returns the stable path of the disk with the serial in a machine.
func DevicePath(serial string) string { return "/dev/disk/by-id/lab-" + serial }

// Spec describes a machine. All paths are absolute.
type Spec struct {
	Name string
	// Port is the machine's port on the bridge, from 1.
	Port int
	// Dir is a directory of the host for this machine alone.
	Dir string
	// Root is the machine's read-only root directory: see Furnish.
	Root      string
	MAC       string
	Addresses []netip.Prefix
	// Cmdline is the content of /proc/cmdline.
	Cmdline string
	Disks   []Disk
	// DiskFaults serves the disks through FUSE, with a volatile write cache. FlushTime is the duration of their
	// flushes, and Seed decides which cached blocks survive a power cut.
	DiskFaults bool
	FlushTime  time.Duration
	Seed       uint64
	// Programs are files of the host that appear in ProgramDir.
	Programs []string
	// Units are started in this order, and stopped in the reverse.
	Units []Unit
}

// Disk is a disk image that the machine sees as a block device.
type Disk struct {
	Serial, File string
	// Mount is where the init mounts the disk's ext4 file system, after formatting a blank disk. It may be empty.
	Mount string
}

// Unit is a service that the init restarts whenever it exits. It must report readiness with sd_notify(3).
type Unit struct {
	Name string
	// Script is a shell script that ends with an exec.
	Script string
}

// Request is a command to a board.
type Request struct {
	Op Op
	// Disk is the serial for OpStall, OpUnplug, OpBreakReads, OpBreakWrites and OpIgnoreFlushes.
	Disk string
	// On starts or ends OpPause and OpStall.
	On bool
	// Duration is the argument of OpSlowFlushes.
	Duration time.Duration
}

// Op is the kind of a Request.
type Op string

// The requests. Closing the connection cuts the power.
const (
	OpPID           Op = "pid"
	OpReset         Op = "reset"
	OpPause         Op = "pause"
	OpStall         Op = "stall"
	OpUnplug        Op = "unplug"
	OpBreakReads    Op = "break-reads"
	OpBreakWrites   Op = "break-writes"
	OpIgnoreFlushes Op = "ignore-flushes"
	OpSlowFlushes   Op = "slow-flushes"
)

// Response is a board's answer to a Request.
type Response struct {
	// PID is the host's process ID of the machine's init.
	PID   int
	Error string
}

// File descriptors that a board inherits. It passes the first two on to the init, followed by one for each disk.
const (
	ConsoleFD = 3 + iota
	RecordsFD
	ControlFD
	FirstDiskFD = ControlFD
)
