package devicetree

import (
	"maps"
	"slices"
	"strings"
)

// references maps each property that refers to required devices to the provider's property that gives the number of
// specifier cells after the phandle.
var references = map[string]string{
	"clocks": "#clock-cells", "dmas": "#dma-cells", "power-domains": "#power-domain-cells", "resets": "#reset-cells",
	"mboxes": "#mbox-cells", "phys": "#phy-cells", "gpio": "#gpio-cells", "gpios": "#gpio-cells",
	"msi-parent": "#msi-cells", "interrupt-parent": "", "mmc-pwrseq": "", "phy-handle": "", "firmware": "",
}

// reference reports whether a property refers to required devices, and returns the name of its cell count property.
func reference(property string) (cells string, is bool) {
	switch {
	case strings.HasSuffix(property, "-supply"):
		return "", true
	case strings.HasSuffix(property, "-gpios"):
		return "#gpio-cells", true
	case strings.HasPrefix(property, "pinctrl-") && property != "pinctrl-names":
		return "", true
	}
	cells, is = references[property]
	return cells, is
}

// Dependencies returns the device and its transitive dependencies, each once: the devices that it references, and its
// parent bus or device. It omits disabled devices, for which the kernel does not wait.
func (t Tree) Dependencies(device *Node) []*Node {
	byHandle := map[uint32]*Node{}
	for _, n := range t {
		for _, handle := range n.cells("phandle") {
			byHandle[handle] = n
		}
	}
	needs := []*Node{device}
	seen := map[*Node]bool{nil: true, device: true}
	for i := 0; i < len(needs); i++ {
		for _, n := range append(needs[i].referenced(byHandle), needs[i].Parent) {
			if !seen[n] && !n.Disabled() {
				seen[n] = true
				needs = append(needs, n)
			}
		}
	}
	return needs
}

// referenced returns the nodes that the device's properties refer to.
func (n *Node) referenced(byHandle map[uint32]*Node) []*Node {
	var named []*Node
	for _, property := range slices.Sorted(maps.Keys(n.Properties)) {
		size, is := reference(property)
		if !is {
			continue
		}
		for cells := n.cells(property); len(cells) > 0; {
			to := byHandle[cells[0]]
			cells = cells[1:]
			if to == nil {
				continue // an empty entry in the list
			}
			named = append(named, to)
			if follow := to.cells(size); len(follow) == 1 {
				cells = cells[min(int(follow[0]), len(cells)):]
			}
		}
	}
	return named
}
