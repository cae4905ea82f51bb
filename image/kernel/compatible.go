package kernel

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Compatible maps device tree compatible strings to the modules that drive them. It omits built-in drivers.
func Compatible(modules string) (map[string][]string, error) {
	data, err := os.ReadFile(filepath.Join(modules, "modules.alias"))
	if err != nil {
		return nil, err
	}
	drivers := map[string][]string{}
	for line := range strings.Lines(string(data)) {
		fields := strings.Fields(line)
		if len(fields) != 3 {
			continue
		}
		if name, is := strings.CutPrefix(fields[1], "of:N*T*C"); is {
			drivers[name] = append(drivers[name], fields[2])
		}
		// The compatible string of a PCI device consists of its vendor and device IDs.
		var vendor, device uint32
		if n, _ := fmt.Sscanf(fields[1], "pci:v%8Xd%8X", &vendor, &device); n == 2 {
			name := fmt.Sprintf("pci%x,%x", vendor, device)
			drivers[name] = append(drivers[name], fields[2])
		}
	}
	return drivers, nil
}
