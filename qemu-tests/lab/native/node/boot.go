package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"antler/qemu-tests/lab/native"
)

// boot holds what exists from one start of a machine until its next reset or power cut.
type boot struct {
	*board

	group  cgroup
	loops  []loop
	init   *exec.Cmd
	exited chan struct{}
	// port is the bridge's end of the machine's link.
	port   netlink.Link
	paused bool
}

const namespaces = unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC | unix.CLONE_NEWCGROUP

func (b *boot) start() (err error) {
	b.watchdog.disarm()

	if b.group, err = newCgroup(); err != nil {
		return err
	}

	// Only the init keeps the loop devices open. A board that is killed could otherwise wait, while it exits, for its
	// own FUSE file system to take the devices' last writes.
	disks, err := b.attachDisks()

	defer func() {
		for _, disk := range disks {
			disk.Close()
		}
	}()

	if err != nil {
		return err
	}

	cmd := exec.Command("/proc/self/exe")
	cmd.Args, cmd.Env = []string{"init"}, environment()
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = b.console, b.console, append([]*os.File{b.console, b.records}, disks...)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: namespaces, UseCgroupFD: true, CgroupFD: int(b.group.dir.Fd()), Pdeathsig: unix.SIGKILL, Setsid: true,
	}

	input, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	defer input.Close()

	if err = cmd.Start(); err != nil {
		return fmt.Errorf("start the init: %w", err)
	}

	b.init, b.exited = cmd, make(chan struct{})

	go func() {
		// The init reports its own failure on the console.
		_ = cmd.Wait()

		close(b.exited)
	}()

	// The init waits for its description, and so finds its link.
	if err = b.plug(); err != nil {
		return fmt.Errorf("connect the machine to the bridge: %w", err)
	}

	return json.NewEncoder(input).Encode(b.spec)
}

func (b *boot) attachDisks() (open []*os.File, err error) {
	for _, disk := range b.spec.Disks {
		path := disk.File

		if faulty := b.faulty[disk.Serial]; faulty != nil {
			if err = faulty.powerOn(); err != nil {
				return open, err
			}

			path = workDir(b.spec, devicesDir, disk.Serial)
		}

		device, file, err := attachLoop(path, workDir(b.spec, disk.Serial))
		if err != nil {
			return open, fmt.Errorf("attach %s to a loop device: %w", disk.File, err)
		}

		b.loops, open = append(b.loops, device), append(open, file)
	}

	return open, nil
}

func (b *boot) plug() error {
	mac, err := net.ParseMAC(b.spec.MAC)
	if err != nil {
		return err
	}

	pair := netlink.NewVeth(netlink.NewLinkAttrs())
	pair.Name, pair.Index = b.spec.Name, native.PortIndex(b.spec.Port)
	pair.PeerName, pair.PeerHardwareAddr, pair.PeerNamespace = native.InterfaceName, mac, netlink.NsPid(b.init.Process.Pid)

	if err = netlink.LinkAdd(pair); err != nil {
		return err
	}

	b.port = pair

	return errors.Join(b.joinBridge(), netlink.LinkSetUp(pair))
}

func (b *boot) joinBridge() error {
	bridge, err := netlink.LinkByName(native.BridgeName)
	if err != nil {
		return err
	}

	return netlink.LinkSetMaster(b.port, bridge)
}

// pause stops or continues the machine. A stopped machine leaves the bridge, because the kernel would still answer ARP
// and acknowledge TCP segments for it.
func (b *boot) pause(on bool) error {
	b.paused = on

	if on {
		return errors.Join(b.group.freeze(true), netlink.LinkSetNoMaster(b.port))
	}

	return errors.Join(b.joinBridge(), b.group.freeze(false))
}

// cutPower ends the boot, however far start got. The order keeps the machine from doing what a dying process does and
// a machine without power does not: reset its connections, and write its dirty pages.
func (b *boot) cutPower() error {
	if b.group.dir == nil {
		return nil
	}

	errs := []error{b.group.freeze(true)}

	// After a shutdown, the link may have gone with the machine's namespace.
	if b.port != nil {
		_ = netlink.LinkSetDown(b.port)
	}

	for _, disk := range b.faulty {
		errs = append(errs, disk.powerCut())
	}

	if b.init != nil {
		select {
		case <-b.exited:
		default:
			errs = append(errs, shutDownFileSystems(b.init.Process.Pid, b.loops), b.group.kill())
			<-b.exited
		}
	}

	if b.port != nil {
		_ = netlink.LinkDel(b.port)
	}

	// A program that has entered the machine has a parent process in its cgroup but outside its namespaces.
	errs = append(errs, b.group.kill(), await("the machine's processes to exit", func() bool { return !b.group.populated() }))

	for _, device := range b.loops {
		errs = append(errs, await("the kernel to release "+device.name(), device.detached))
	}

	return errors.Join(append(errs, b.group.remove())...)
}

// releaseTimeout is how long the kernel may take to release a resource. It may have to flush a busy disk first.
const releaseTimeout = 2 * time.Minute

func await(what string, done func() bool) error {
	for deadline := time.Now().Add(releaseTimeout); !done(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			return errors.New("timed out waiting for " + what)
		}
	}

	return nil
}
