package lab

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"antler/api/constants"
)

// emulated is the hardware of a machine that runs in QEMU.
type emulated struct {
	*Machine

	qemu *exec.Cmd
}

// equipEmulated makes m a machine in QEMU.
func (c *Cluster) equipEmulated(m *Machine) (err error) {
	m.hardware = &emulated{Machine: m}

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

	for _, port := range c.Forwards {
		m.Forwarded[port], err = freePort()
		if err != nil {
			return err
		}
	}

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

// Loader is U-Boot for QEMU's virt machine, from Debian's u-boot-qemu. Like a board's boot loader, it reads the boot
// partition of the first disk.
const Loader = "/usr/lib/u-boot/qemu_arm64/u-boot.bin"

func (m *emulated) powerOn() error {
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
func (m *emulated) openCaches() ([]*cachedDisk, error) {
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
func (m *emulated) socket(d disk) string { return filepath.Join(m.Dir, d.serial+".sock") }

func (m *emulated) connect() error {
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

func (m *emulated) arguments() []string {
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
		arguments = append(arguments, "-kernel", m.image.Kernel, "-initrd", m.image.Initrd, "-append", m.image.Cmdline+" "+kernelArguments(m.patience))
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
func KernelArguments() string { return kernelArguments(patience(Engine(), Native())) }

func kernelArguments(patience string) string {
	// The kernel waits for a stalled NVMe disk as it does for other disks, instead of timing out.
	arguments := "nvme_core.io_timeout=3600"

	if patience != "" {
		arguments += " antler.patience=" + patience
	}

	return arguments
}

// networkArguments returns the QEMU arguments for two interfaces: one on the cluster network, and one on the access
// network, which is never cut.
func (m *emulated) networkArguments() []string {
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
func (m *emulated) forwards(to string) string {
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

// powerCut kills QEMU.
func (m *emulated) powerCut() { _ = m.qemu.Process.Kill() }

func (m *emulated) pid() int { return m.qemu.Process.Pid }

func (m *emulated) pause(on bool) error {
	if on {
		return m.qmp("stop", nil)
	}

	return m.qmp("cont", nil)
}
