package node

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// PreloadedModules is a Loader that only checks that a module is present, because on Talos only the operating system
// can load modules.
type PreloadedModules struct {
	// SysModule is /sys/module. Builtin is the path of the kernel's modules.builtin.
	SysModule, Builtin string
	// OnDemand lists the modules that the kernel loads automatically on first use.
	OnDemand []string
}

// Load implements Loader.
func (r PreloadedModules) Load(_ context.Context, module string, parameters ...string) error {
	if slices.Contains(r.OnDemand, module) {
		return nil
	}

	_, err := os.Stat(filepath.Join(r.SysModule, module))
	if err == nil {
		return nil
	}

	builtin, err := builtIn(r.Builtin, module)
	if err != nil || builtin {
		return err
	}

	// The parameters are those of DRBD 8.4, and would break DRBD 9's resync. The patch has the right ones for either.
	if strings.HasPrefix(module, "drbd") {
		return fmt.Errorf("kernel module %s is not loaded: apply this node's NODE.talos-machine.yaml from `antlerctl gen config --talos`, "+
			"and check with `talosctl get extensions` that the node's image includes DRBD", module)
	}

	with := ""
	if len(parameters) > 0 {
		with = " with the parameters " + strings.Join(parameters, " ")
	}

	return fmt.Errorf("kernel module %s is not loaded: add it to machine.kernel.modules of this node's machine configuration%s", module, with)
}

// builtIn reports whether the module is compiled into the kernel.
func builtIn(list, module string) (bool, error) {
	file, err := os.Open(list)
	if err != nil {
		return false, fmt.Errorf("check whether kernel module %s is built in: %w", module, err)
	}
	defer file.Close()

	lines := bufio.NewScanner(file)
	for lines.Scan() {
		name, _, _ := strings.Cut(filepath.Base(lines.Text()), ".ko")
		if strings.ReplaceAll(name, "-", "_") == module {
			return true, nil
		}
	}

	return false, lines.Err()
}
