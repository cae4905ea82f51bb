package main

import (
	"antler/image/layout"
	"antler/image/slots"
	"antler/image/verity"
)

// kernelArguments is the common part of the kernel command line. It has no console argument: the boot loader adds the
// board's, and the "cmdline" file next to the kernel has QEMU's for a direct kernel boot (-append).
//
//   - panic=5: reboot after a panic.
//   - lsm=: an appliance without users configures no access control, and the modules that Debian compiles in cost a
//     second at boot and a check per call.
//   - gpt: read the backup partition table at the end of the disk if a power cut tore the primary one.
//   - init_on_alloc=0: as a precaution, Debian's kernel zeroes each page on allocation, and again before a program
//     gets it. mfsmaster allocates several hundred MB at startup, while clients are waiting.
//   - quiet loglevel=4: reserve the console for errors and for antlerd.
const kernelArguments = "panic=5 gpt quiet loglevel=4 lsm=capability audit=0 init_on_alloc=0 systemd.show_status=0"

// arguments returns the kernel command line: kernelArguments, the verity root for init, and the board and k3s version
// that an upgrade to this system checks. k3s is "" if the image has no k3s.
func (v variant) arguments(root verity.Root, k3s string) string {
	all := kernelArguments + " " + root.Argument()
	if v.board != "" {
		all += " " + slots.BoardArgument + v.board
	}
	if k3s != "" {
		all += " " + slots.K3sArgument + k3s
	}

	return all
}

// directBootArguments returns the command line for booting the kernel without a boot loader.
func (v variant) directBootArguments(root verity.Root, k3s string) string {
	return "console=ttyAMA0 " + v.arguments(root, k3s) + " " + slots.SlotArgument + layout.SlotA
}
