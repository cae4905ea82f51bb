// Package slots defines how a node selects one of its two systems (A/B boot). It is the contract between the boot
// loader (boot.cmd, a U-Boot script) and antlerd, which writes the inactive slot.
//
// The boot partition holds:
//
//	slots.env        the default slot and the slot to try once; one sector
//	boot.scr         the script that selects the slot
//	a/, b/           per slot: vmlinuz, initrd.img and entry.env, which has the
//	                 kernel arguments, including the hash of the slot's root
//
// slots.env alone determines the selection. It is one sector and is overwritten in place, so a power cut leaves either
// the old or the new contents. The boot loader clears the trial slot before booting it. Whatever happens to the trial
// (it fails to boot, panics, or hangs until a power cycle), the next boot therefore uses the known-good slot. A system
// commits itself as the default only once the cluster finds it healthy (package upgrade).
//
// Debian's kernel cannot request the Raspberry Pi's native "tryboot", because its firmware driver has no call for it
// (docs/design). Both the Raspberry Pi and QEMU's virt machine therefore use U-Boot and the same script.
package slots
