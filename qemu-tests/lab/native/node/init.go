package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"antler/qemu-tests/lab/native"
)

// rebootCode is the exit code with which the init asks the board for another boot.
const rebootCode = 10

// runInit prepares the machine's namespaces, and supervises its units until it is shut down.
func runInit() error {
	if os.Getpid() != 1 {
		return errors.New("this is not the first process of a machine")
	}

	var spec native.Spec

	if err := json.NewDecoder(os.Stdin).Decode(&spec); err != nil {
		return fmt.Errorf("read the machine's description: %w", err)
	}

	for fd := native.ConsoleFD; fd < native.FirstDiskFD+len(spec.Disks); fd++ {
		unix.CloseOnExec(fd)
	}

	unix.Umask(0o022)

	for _, step := range []func(native.Spec) error{switchRoot, leaveRootCgroup, mountDisks, configureNetwork} {
		if err := step(spec); err != nil {
			return err
		}
	}

	return supervise(spec.Units)
}

// leaveRootCgroup lets runc enable controllers, which a cgroup with processes cannot pass on to its children.
func leaveRootCgroup(native.Spec) error {
	const scope = "/sys/fs/cgroup/" + initScope

	return errors.Join(os.Mkdir(scope, 0o755), os.WriteFile(scope+"/cgroup.procs", []byte("0"), 0))
}

// configureNetwork does what the image leaves to systemd-networkd and sysctl.d.
func configureNetwork(spec native.Spec) error {
	err := errors.Join(unix.Sethostname([]byte(spec.Name)), os.WriteFile("/proc/sys/net/ipv4/tcp_thin_linear_timeouts", []byte("1"), 0))
	if err != nil {
		return err
	}

	loopback, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}

	link, err := netlink.LinkByName(native.InterfaceName)
	if err != nil {
		return fmt.Errorf("find %s: %w", native.InterfaceName, err)
	}

	err = errors.Join(netlink.LinkSetUp(loopback), netlink.LinkSetUp(link))

	for _, address := range spec.Addresses {
		network := &net.IPNet{IP: address.Addr().AsSlice(), Mask: net.CIDRMask(address.Bits(), address.Addr().BitLen())}
		err = errors.Join(err, netlink.AddrAdd(link, &netlink.Addr{IPNet: network, Flags: unix.IFA_F_NODAD}))
	}

	if err != nil {
		return fmt.Errorf("configure %s: %w", native.InterfaceName, err)
	}

	return nil
}
