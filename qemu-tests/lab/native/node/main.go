// Command node is the lab's part of a native machine. Package native describes the two main roles.
//
//	node board SPEC         the hardware, on the host
//	node init               the first process of the machine
//	node enter PID CMD...   run a program in the machine with that init
//
// In a machine it is also called as systemctl, runc and modprobe.
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

func main() {
	name, args := filepath.Base(os.Args[0]), os.Args[1:]
	if name == "node" && len(args) > 0 {
		name, args = args[0], args[1:]
	}

	if err := run(name, args); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		os.Exit(1)
	}
}

func run(name string, args []string) error {
	switch {
	case name == "board" && len(args) == 1:
		return runBoard(args[0])
	case name == "init":
		return runInit()
	case name == "enter" && len(args) > 1:
		return enter(args[0], args[1:])
	case name == "systemctl":
		return systemctl(args)
	case name == "runc":
		return runc(args)
	case name == "modprobe":
		return modprobe(args)
	}

	return errors.New("only the lab starts this program: see docs/develop/testing.md")
}

// hostModules are the modules that a machine need not load. The lab checks the host for FUSE, the kernel loads
// tcp_diag on first use, and a machine has no vsock.
var hostModules = []string{"fuse", "tcp_diag", "vsock"}

// modprobe succeeds for hostModules, and loads nothing.
func modprobe(args []string) error {
	if slices.ContainsFunc(args, func(arg string) bool { return slices.Contains(hostModules, arg) }) {
		return nil
	}

	return errors.New("a machine of the native lab cannot load kernel modules: use LAB=qemu")
}
