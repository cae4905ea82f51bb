package kernel

import (
	"os"
	"path/filepath"
	"strings"
)

// ConfigPath returns the path of the kernel's build configuration in a tree.
func ConfigPath(root, release string) string { return filepath.Join(root, "boot", "config-"+release) }

// Options returns the options that are built in or built as modules, without the prefix CONFIG_.
func Options(root, release string) (map[string]bool, error) {
	data, err := os.ReadFile(ConfigPath(root, release))
	if err != nil {
		return nil, err
	}
	enabled := map[string]bool{}
	for line := range strings.Lines(string(data)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		if option, found := strings.CutPrefix(key, "CONFIG_"); found && (value == "y" || value == "m") {
			enabled[option] = true
		}
	}
	return enabled, nil
}
