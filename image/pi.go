package main

import (
	"fmt"
	"os"
	"path/filepath"
)

// firmwareDir is where Debian's raspi-firmware installs the boot firmware. It is removed from the root.
const firmwareDir = "usr/lib/raspi-firmware"

// piLoader is U-Boot for all 64-bit boards, from Debian's u-boot-rpi.
const piLoader = "usr/lib/u-boot/rpi_arm64/u-boot.bin"

// piFirmware is the boot firmware: bootcode.bin and start.elf for a Raspberry Pi 3, and start4.elf for a Pi 4. A Pi 5
// has its firmware in flash memory.
var piFirmware = []string{"bootcode.bin", "start.elf", "fixup.dat", "start4.elf", "fixup4.dat"}

// piConfig is the firmware's config.txt: https://www.raspberrypi.com/documentation/computers/config_txt.html
//
// The firmware starts U-Boot, which selects the slot (package slots). upstream_kernel makes the firmware use the
// device tree names of the mainline kernel, which Debian ships.
//
// The UART is disabled on a Raspberry Pi 5: U-Boot waits briefly for a key press, mistakes noise on that serial port
// for one, and then does not boot. The other boards require the UART. See
// https://bugzilla.opensuse.org/show_bug.cgi?id=1251192
const piConfig = `# The firmware's settings. The node's are in antler.yaml.
arm_64bit=1
kernel=u-boot.bin
upstream_kernel=1
enable_uart=1
disable_splash=1

[pi5]
enable_uart=0
`

// firmwareNames maps the kernel's device tree names to other names that the firmware may look for. This affects the
// Raspberry Pi 5 with the D0 stepping.
var firmwareNames = map[string]string{"bcm2712-d-rpi-5-b.dtb": "bcm2712d0-rpi-5-b.dtb"}

// makePiBoot writes the Raspberry Pi's boot partition files to the directory boot.
func makePiBoot(base, boot string) error {
	root := filepath.Join(base, "root")
	trees, err := filepath.Glob(filepath.Join(root, "usr/lib/linux-image-*/broadcom/*.dtb"))
	if err != nil {
		return err
	}
	if len(trees) == 0 {
		return fmt.Errorf("the kernel package has no device trees for a Raspberry Pi")
	}
	files := append(trees, filepath.Join(root, piLoader))
	for _, name := range piFirmware {
		files = append(files, filepath.Join(root, firmwareDir, name))
	}
	for _, from := range files {
		data, err := os.ReadFile(from)
		if err != nil {
			return fmt.Errorf("read the Raspberry Pi firmware: %w", err)
		}
		names := []string{filepath.Base(from)}
		if alias, ok := firmwareNames[names[0]]; ok {
			names = append(names, alias)
		}
		for _, name := range names {
			if err := put(filepath.Join(boot, name), data, 0o644); err != nil {
				return err
			}
		}
	}
	return put(filepath.Join(boot, "config.txt"), []byte(piConfig), 0o644)
}
