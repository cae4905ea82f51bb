package main

// bootModules are loaded by the initrd in this order, each after its dependencies. vfat requests its character sets by
// name, so depmod does not list them as dependencies.
var bootModules = []string{"virtio_pci", "virtio_mmio", "virtio_blk", "ext4", "squashfs",
	"dm_verity", "vfat", "nls_cp437", "nls_ascii"}

// hashModules are loaded before bootModules on kernels older than 6.17. There, ext4 requests "crc32c" from the crypto
// layer by name, and fails with "Cannot load crc32c driver" without it. dm_verity requests sha256 in the same way;
// only some machines support the faster implementation. Newer kernels have both built in.
var hashModules = []string{"crc32c_generic", "sha256_arm64", "sha2_ce"}

// restartModule is the Raspberry Pi's watchdog driver. It also provides the only restart handler of a Pi 3 or 4, which
// have no PSCI: without it, a panic halts the board. Loading it does not arm the watchdog.
const restartModule = "bcm2835_wdt"

// piModules drive the SD card and USB disks of a Raspberry Pi, where they are loaded before the other modules. fixed
// and gpio_regulator power the card of a Pi 4, whose slot waits forever without them. mmc_block is currently built in.
// checkDrivers detects missing drivers that the card depends on. restartModule comes first, so that the board can
// reboot after any later failure.
var piModules = []string{restartModule, "reset_raspberrypi", "fixed", "gpio_regulator", "sdhci_iproc", "bcm2835",
	"mmc_block", "xhci_pci", "usb_storage", "uas", "sd_mod"}

// piRootModules are the Raspberry Pi's modules that udev or the kernel load later from the root: Ethernet (of the Pi
// 4, then of the 3 and 3+, where it is a USB device) and the LED.
var piRootModules = []string{"genet", "mdio_bcm_unimac", "broadcom",
	"dwc2", "smsc95xx", "smsc", "lan78xx", "microchip", "leds_gpio"}

// pi5Modules drive the SD card of a Raspberry Pi 5 and its power switch. irq_bcm2712_mip is the MSI controller of
// the built-in PCIe driver, which does not wait for it long enough to load it from the root (see checkNetwork).
var pi5Modules = []string{"irq_bcm2712_mip", "pinctrl_brcmstb_bcm2712", "gpio_brcmstb", "sdhci_brcmstb"}

// pi5RootModules are the Raspberry Pi 5's modules that are loaded later from the root. Its Ethernet and USB are in the
// RP1 chip, behind PCIe.
var pi5RootModules = []string{"rp1_pci", "clk_rp1", "pinctrl_rp1", "macb", "dwc3", "xhci_plat_hcd"}
