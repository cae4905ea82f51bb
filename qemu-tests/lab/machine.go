package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc"

	"antler/api/constants"
)

// Machine is a virtual machine: a QEMU process and the state that outlives it.
type Machine struct {
	Name string
	// Dir holds its disks, sockets and console log.
	Dir string
	// APIPort on 127.0.0.1 is forwarded to the guest's API over the access network, which the Switch cannot cut.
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
	toolsDisk string
	reachHost bool
	onePort   bool
	memory    int
	replica   int64

	// caches gives the replica disk a volatile write cache; random decides which cached blocks survive a power cut.
	caches bool
	// flushTime is the duration of each flush of a cached disk, in nanoseconds: see SlowFlushes.
	flushTime atomic.Int64
	random    *rand.Rand

	qemu    *exec.Cmd
	exited  chan struct{}
	console *Console
	records *recordPort
	// statusConn is the connection of the last successful status call. It is nil while a call uses it.
	statusConn atomic.Pointer[grpc.ClientConn]
}

// Loader is U-Boot for QEMU's virt machine, from Debian's u-boot-qemu. Like a board's boot loader, it reads the boot
// partition of the first disk.
const Loader = "/usr/lib/u-boot/qemu_arm64/u-boot.bin"

// Image is the output of `make image`.
type Image struct {
	Disk, Kernel, Initrd string
	// Cmdline is the kernel command line.
	Cmdline string
	// talos marks a Talos image, which has no Disk: a machine boots from the initrd alone.
	talos bool
}

// SelectedImage returns the image in the subdirectory of build that IMAGE names. The default is "image", from `make
// image`; `make image-pi5` builds one with a different kernel.
func SelectedImage(build string) (Image, error) {
	return OpenImage(filepath.Join(build, cmp.Or(os.Getenv("IMAGE"), "image")))
}

// OpenImage returns the image in dir.
func OpenImage(dir string) (Image, error) {
	cmdline, err := os.ReadFile(filepath.Join(dir, "cmdline"))
	if err != nil {
		return Image{}, fmt.Errorf("open the image: %w: run `make image` first", err)
	}

	return Image{
		Disk:    filepath.Join(dir, "antler.img"),
		Kernel:  filepath.Join(dir, "vmlinuz"),
		Initrd:  filepath.Join(dir, "initrd.img"),
		Cmdline: strings.TrimSpace(string(cmdline)),
	}, nil
}

// PowerOn starts the machine with its current disks.
func (m *Machine) PowerOn() error {
	for _, name := range []string{"console.sock", "records.sock", "qmp.sock"} {
		_ = os.Remove(filepath.Join(m.Dir, name))
	}

	log, err := os.OpenFile(filepath.Join(m.Dir, "qemu.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()

	caches, err := m.openCaches()
	if err != nil {
		return err
	}

	cmd := exec.Command("qemu-system-aarch64", m.arguments()...)
	cmd.Stdout, cmd.Stderr = log, log
	// A separate process group keeps Ctrl-C from reaching QEMU: the lab stops its machines itself.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}

	started, exited := make(chan error), make(chan struct{})
	m.qemu, m.exited = cmd, exited

	go func() {
		// Pdeathsig fires when the thread that started QEMU exits, so that thread must outlive QEMU.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()

		err := cmd.Start()
		started <- err

		if err == nil {
			_ = cmd.Wait()
		}

		for _, d := range caches {
			if err = d.powerCut(); err != nil {
				_, _ = fmt.Fprintln(os.Stderr, m.Name, "failed to write back its disk cache:", err)
			}
		}

		m.console.drain()
		close(exited)
	}()

	if err = <-started; err != nil {
		return fmt.Errorf("start QEMU for %s: %w", m.Name, err)
	}

	return m.connect()
}

// openCaches starts an NBD server for each disk that has a write cache.
func (m *Machine) openCaches() ([]*cachedDisk, error) {
	var open []*cachedDisk

	for _, d := range m.disks {
		if !d.cached {
			continue
		}

		served, err := openCached(d.file, m.socket(d), m.random, &m.flushTime)
		if err != nil {
			return nil, err
		}

		open = append(open, served)
	}

	return open, nil
}

// socket returns the path of a cached disk's NBD socket.
func (m *Machine) socket(d disk) string { return filepath.Join(m.Dir, d.serial+".sock") }

func (m *Machine) connect() error {
	deadline := time.Now().Add(30 * time.Second)

	console, err := dialUntil(filepath.Join(m.Dir, "console.sock"), deadline, m.exited)
	if err != nil {
		return fmt.Errorf("connect to the console of %s: %w (see %s)", m.Name, err, filepath.Join(m.Dir, "qemu.log"))
	}

	records, err := dialUntil(filepath.Join(m.Dir, "records.sock"), deadline, m.exited)
	if err != nil {
		return fmt.Errorf("connect to the record port of %s: %w", m.Name, err)
	}

	m.console.attach(console)
	m.records.attach(records)

	return nil
}

// board is the emulated machine type. It gives the kernel no KASLR seed, like a board whose firmware provides none.
// With a seed, the kernel enables page table isolation (KPTI), and the emulator discards its address translations at
// every system call.
const board = "virt,gic-version=3,dtb-randomness=off"

func (m *Machine) arguments() []string {
	path := func(name string) string { return filepath.Join(m.Dir, name) }

	clock := "utc"
	if m.NoClock {
		clock = "2025-06-01" // systemd advances this to its own build date
	}

	arguments := []string{
		"-M", board, "-cpu", "cortex-a72", "-accel", "tcg,thread=multi", "-smp", strconv.Itoa(m.image.processors()), "-m", strconv.Itoa(m.memory),
		// Preallocate the memory, so that the first start of a program does not wait for the host to supply pages.
		"-object", fmt.Sprintf("memory-backend-ram,id=ram,size=%dM,prealloc=on", m.memory), "-machine", "memory-backend=ram",
		"-nodefaults", "-display", "none", "-rtc", "base=" + clock,
	}
	arguments = append(arguments, m.networkArguments()...)
	arguments = append(arguments,
		"-device", "virtio-rng-pci",
		"-device", "i6300esb", "-action", "watchdog=reset",
		"-chardev", "socket,id=console,server=on,wait=off,path="+path("console.sock")+",logappend=on,logfile="+path("console.log"),
		"-serial", "chardev:console",
		"-device", "virtio-serial-pci",
		"-chardev", "socket,id=records,server=on,wait=off,path="+path("records.sock"),
		"-device", "virtserialport,chardev=records,name=antler.lab",
		"-qmp", "unix:"+path("qmp.sock")+",server=on,wait=off",
	)

	if os.Getenv("LAB_PCAP") != "" {
		arguments = append(arguments, "-object", "filter-dump,id=dump,netdev=cluster,file="+path("cluster.pcap"))
	}

	if m.loader != "" {
		arguments = append(arguments, "-bios", m.loader)
	} else {
		arguments = append(arguments, "-kernel", m.image.Kernel, "-initrd", m.image.Initrd, "-append", m.image.Cmdline+" "+KernelArguments())
	}

	for i, d := range append(m.disks, disk{file: m.toolsDisk, serial: "lab", cache: "unsafe", readOnly: true}) {
		drive := fmt.Sprintf("if=none,id=disk%d,format=raw,node-name=%s,cache=%s,file.node-name=%s", i, formatNode(d.serial), d.cache, fileNode(d.serial))
		if d.cached {
			drive += ",file.driver=nbd,file.server.type=unix,file.server.path=" + m.socket(d)
		} else {
			drive += ",file.driver=file,file.filename=" + d.file
		}

		if d.readOnly {
			drive += ",readonly=on"
		}

		if d.device == scsi {
			arguments = append(arguments, "-device", "virtio-scsi-pci,id=scsi")
		}

		arguments = append(arguments, "-drive", drive, "-device", fmt.Sprintf("%s,drive=disk%d,serial=%s", cmp.Or(d.device, virtio), i, cmp.Or(d.name, d.serial)))
	}

	return arguments
}

// KernelArguments returns the lab's additions to a node's kernel command line. QEMU passes them when it loads the kernel
// itself; a boot loader gets them only from an image made by CopyImage.
func KernelArguments() string {
	// The kernel waits for a stalled NVMe disk as it does for other disks, instead of timing out.
	arguments := "nvme_core.io_timeout=3600"

	// For a host that is too slow or too busy to emulate three nodes that renew a lease of 2.8 s: PATIENCE=3 triples
	// their timeouts.
	if n := os.Getenv("PATIENCE"); n != "" {
		arguments += " antler.patience=" + n
	}

	return arguments
}

// TimeoutMultiplier returns the factor by which PATIENCE multiplies the nodes' timeouts.
func TimeoutMultiplier() int {
	n, err := strconv.Atoi(os.Getenv("PATIENCE"))
	if err != nil {
		return 1
	}

	return n
}

// networkArguments returns the QEMU arguments for two interfaces: one on the cluster network, and one on the access
// network, which is never cut.
func (m *Machine) networkArguments() []string {
	restrict := "on"
	if m.reachHost {
		restrict = "off"
	}

	cluster := "virtio-net-pci,romfile=,netdev=cluster,mac=" + mac(m.index)

	if m.onePort {
		return []string{"-netdev", "user,id=cluster,net=10.77.0.0/24,restrict=" + restrict + m.forwards(address(m.index)), "-device", cluster}
	}

	return []string{
		"-netdev", "stream,id=cluster,server=off,addr.type=unix,addr.path=" + filepath.Join(m.Dir, "network.sock"),
		"-device", cluster,
		"-netdev", "user,id=access,restrict=" + restrict + m.forwards(""),
		"-device", "virtio-net-pci,romfile=,netdev=access,mac=" + accessMAC(m.index),
	}
}

// forwards returns QEMU's port forwarding options from this host to the guest address to, or to the guest's DHCP
// address if to is empty.
func (m *Machine) forwards(to string) string {
	out := fmt.Sprintf(",hostfwd=tcp:127.0.0.1:%d-%s:%d", m.APIPort, to, constants.APIPort)
	if m.TalosPort != 0 {
		out += fmt.Sprintf(",hostfwd=tcp:127.0.0.1:%d-%s:%d", m.TalosPort, to, talosPort)
	}

	for guest, host := range m.Forwarded {
		out += fmt.Sprintf(",hostfwd=tcp:127.0.0.1:%d-%s:%d", host, to, guest)
	}

	return out
}

// accessMAC returns the MAC address of the machine's interface on the access network.
func accessMAC(index int) string { return fmt.Sprintf("52:54:00:aa:00:%02x", index) }

// address returns the machine's IPv4 address on the cluster network.
func address(index int) string { return fmt.Sprintf("10.77.0.1%d", index) }

// mac returns the MAC address of the machine's interface on the cluster network.
func mac(index int) string { return fmt.Sprintf("52:54:00:77:00:%02x", index) }

// On reports whether the machine has power.
func (m *Machine) On() bool {
	if m.qemu == nil {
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

// PowerCut kills QEMU and returns the time of the power cut.
func (m *Machine) PowerCut() time.Time {
	now := time.Now()

	if m.On() {
		_ = m.qemu.Process.Kill()
		<-m.exited
	}

	m.closeConnection()

	return now
}

// PID returns the process ID of the machine's QEMU.
func (m *Machine) PID() int { return m.qemu.Process.Pid }

// Console returns the machine's serial console.
func (m *Machine) Console() *Console { return m.console }

// Pause suspends the whole machine.
func (m *Machine) Pause() error { return m.qmp("stop", nil) }

// Resume resumes a paused machine.
func (m *Machine) Resume() error { return m.qmp("cont", nil) }
