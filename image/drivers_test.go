package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/devicetree"
)

// TestCheckCardPi4 covers the slot's power regulator, which the emulated boards lack.
func TestCheckCardPi4(t *testing.T) {
	board := &devicetree.Node{}
	node := func(name, compatible string, properties map[string][]byte) *devicetree.Node {
		properties["compatible"] = []byte(compatible + "\x00")
		return &devicetree.Node{Name: name, Parent: board, Properties: properties}
	}
	tree := devicetree.Tree{
		board,
		node("mmc@7e300000", "brcm,bcm2835-sdhci", map[string][]byte{"non-removable": nil}),
		node("mmc@7e340000", "brcm,bcm2711-emmc2", map[string][]byte{"vmmc-supply": {0, 0, 0, 1}, "clocks": {0, 0, 0, 2}}),
		node("regulator-sd-vcc", "regulator-fixed", map[string][]byte{"phandle": {0, 0, 0, 1}}),
		node("clk-osc", "fixed-clock", map[string][]byte{"phandle": {0, 0, 0, 2}}),
	}
	d := drivers{
		vmlinuz: []byte("...fixed-clock\x00..."),
		modules: map[string][]string{"brcm,bcm2711-emmc2": {"sdhci_iproc"}, "regulator-fixed": {"fixed"}},
		initrd:  piModules,
	}
	require.NoError(t, d.checkCard(tree))

	d.initrd = []string{"sdhci_iproc"}
	require.EqualError(t, d.checkCard(tree), "regulator-sd-vcc (regulator-fixed) needs the module fixed: add it to the initrd modules (modules.go)")

	d.initrd, d.vmlinuz = piModules, nil
	require.EqualError(t, d.checkCard(tree), "the kernel has no driver for clk-osc (fixed-clock): use a kernel that has one (packages.lock)")
	require.ErrorContains(t, d.checkCard(tree[:2]), "no SD card slot")
}

// TestCheckNetworkPi5 covers devices behind PCIe, whose modules are loaded from the root.
func TestCheckNetworkPi5(t *testing.T) {
	board := &devicetree.Node{}
	chip := &devicetree.Node{Name: "dev@0,0", Parent: board, Properties: map[string][]byte{"compatible": []byte("pci1de4,1\x00")}}
	port := &devicetree.Node{Name: "ethernet@40100000", Parent: chip, Properties: map[string][]byte{"compatible": []byte("raspberrypi,rp1-gem\x00")}}
	tree := devicetree.Tree{board, chip, port}

	d := drivers{modules: map[string][]string{"raspberrypi,rp1-gem": {"macb"}, "pci1de4,1": {"rp1_pci"}}}
	require.NoError(t, d.checkNetwork(tree))

	delete(d.modules, "pci1de4,1")
	require.ErrorContains(t, d.checkNetwork(tree), "no driver for dev@0,0 (pci1de4,1)")

	port.Properties["compatible"] = []byte("usb424,ec00\x00")
	require.NoError(t, d.checkNetwork(tree), "USB devices are not checked")
	require.ErrorContains(t, d.checkNetwork(tree[:2]), "no Ethernet port")
}

// TestCheckRestart covers the Pi 4, which has no PSCI. QEMU's virt machine has it, and hides a missing driver.
func TestCheckRestart(t *testing.T) {
	board := &devicetree.Node{}
	watchdog := &devicetree.Node{Name: "watchdog@7e100000", Parent: board, Properties: map[string][]byte{
		"compatible": []byte("brcm,bcm2711-pm\x00brcm,bcm2835-pm-wdt\x00"),
	}}
	psci := &devicetree.Node{Name: "psci", Parent: board, Properties: map[string][]byte{"compatible": []byte("arm,psci-1.0\x00")}}
	pi4 := devicetree.Tree{board, watchdog}

	d := drivers{vmlinuz: []byte("...brcm,bcm2711-pm\x00..."), initrd: piModules[:1]}
	require.NoError(t, d.checkRestart(pi4), "the driver must be the first module")

	d.initrd = piModules[1:]
	require.ErrorContains(t, d.checkRestart(pi4), "watchdog@7e100000 needs the module bcm2835_wdt")
	require.NoError(t, d.checkRestart(devicetree.Tree{board, watchdog, psci}))
	require.ErrorContains(t, d.checkRestart(pi4[:1]), "neither PSCI nor a known watchdog")

	d.builtin = map[string]bool{restartModule: true}
	require.NoError(t, d.checkRestart(pi4))

	d.vmlinuz = nil
	require.ErrorContains(t, d.checkRestart(pi4), "no driver for watchdog@7e100000")
}

// TestCheckNetworkBehindBuiltInDriver covers the Pi 5's PCIe controller, which does not wait for modules from the root.
func TestCheckNetworkBehindBuiltInDriver(t *testing.T) {
	board := &devicetree.Node{}
	node := func(name, compatible string, parent *devicetree.Node) *devicetree.Node {
		return &devicetree.Node{Name: name, Parent: parent, Properties: map[string][]byte{"compatible": []byte(compatible + "\x00")}}
	}
	msi, pcie := node("msi-controller", "brcm,bcm2712-mip", board), node("pcie", "brcm,bcm2712-pcie", board)
	msi.Properties["phandle"], pcie.Properties["msi-parent"] = []byte{0, 0, 0, 1}, []byte{0, 0, 0, 1}
	tree := devicetree.Tree{board, msi, pcie, node("ethernet@40100000", "raspberrypi,rp1-gem", pcie)}

	d := drivers{
		vmlinuz: []byte("...brcm,bcm2712-pcie\x00..."),
		modules: map[string][]string{"raspberrypi,rp1-gem": {"macb"}, "brcm,bcm2712-mip": {"irq_bcm2712_mip"}},
	}
	require.ErrorContains(t, d.checkNetwork(tree), "pcie has a built-in driver: msi-controller (brcm,bcm2712-mip) needs the module irq_bcm2712_mip")

	d.initrd = pi5Modules
	require.NoError(t, d.checkNetwork(tree))
}
