package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"antler/qemu-tests/lab/native"
)

// hostCapabilities act on the whole host, whatever the namespaces. mountKernel protects /proc and /sys.
var hostCapabilities = []uintptr{unix.CAP_SYS_TIME, unix.CAP_SYS_MODULE, unix.CAP_SYS_BOOT, unix.CAP_SYS_RAWIO}

// confine locks the goroutine to its thread, and restricts every program that the thread starts from now on.
func confine() error {
	runtime.LockOSThread()

	for _, capability := range hostCapabilities {
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0); err != nil {
			return fmt.Errorf("drop capability %d: %w", capability, err)
		}
	}

	// An inheritable capability would survive an exec in spite of the bounding set.
	header, sets := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}

	err := unix.Capget(&header, &sets[0])
	if err == nil {
		sets[0].Inheritable, sets[1].Inheritable = 0, 0
		err = unix.Capset(&header, &sets[0])
	}

	if err != nil {
		return fmt.Errorf("clear the inheritable capabilities: %w", err)
	}

	return denyVsock()
}

// denyVsock makes socket(AF_VSOCK) fail as on a kernel without it. Network namespaces share the vsock ports, so on a
// host that is a virtual machine, antlerd would offer its API to the hypervisor.
func denyVsock() error {
	const (
		load, skipUnless, answer = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
		// Offsets in struct seccomp_data.
		number, firstArgument = 0, 16
	)

	filter := []unix.SockFilter{
		{Code: load, K: number},
		{Code: skipUnless, K: unix.SYS_SOCKET, Jf: 3},
		{Code: load, K: firstArgument},
		{Code: skipUnless, K: unix.AF_VSOCK, Jf: 1},
		{Code: answer, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EAFNOSUPPORT)},
		{Code: answer, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}

	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return fmt.Errorf("install a seccomp filter: %w", errno)
	}

	return nil
}

// enter replaces this process with a confined program in the cgroup and the namespaces of a machine's init.
func enter(pid string, args []string) error {
	root, err := native.CgroupRoot()
	if err != nil {
		return err
	}

	groups, err := os.ReadFile("/proc/" + pid + "/cgroup")
	if err != nil {
		return fmt.Errorf("the machine is off: %w", err)
	}

	_, group, _ := strings.Cut("\n"+string(groups), "\n0::")
	group, _, _ = strings.Cut(group, "\n")

	if !strings.HasPrefix(group, "/"+cgroupPrefix) || filepath.Base(group) != initScope {
		return fmt.Errorf("process %s is not the init of a running machine", pid)
	}

	nsenter, err := exec.LookPath("nsenter")
	if err != nil {
		return err
	}

	if err = os.WriteFile(filepath.Join(root, group, "cgroup.procs"), []byte("0"), 0); err != nil {
		return err
	}

	if err = confine(); err != nil {
		return err
	}

	flags := []string{"nsenter", "--target", pid, "--mount", "--uts", "--ipc", "--net", "--pid", "--cgroup", "--root", "--wd", "--"}

	return unix.Exec(nsenter, append(flags, args...), append(environment(), "TERM="+os.Getenv("TERM"), `PS1=$(hostname)# `))
}

// environment returns the environment of the programs in a machine.
func environment() []string {
	return []string{"PATH=/usr/local/sbin:/usr/sbin:/usr/bin", "HOME=/root", "LANG=C.UTF-8"}
}
