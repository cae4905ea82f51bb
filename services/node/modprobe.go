package node

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
)

// Modprobe is a Loader that runs the host's modprobe(8).
type Modprobe struct{}

// Load implements Loader.
func (Modprobe) Load(ctx context.Context, module string, parameters ...string) error {
	arguments := append([]string{"--", module}, parameters...)

	output, err := exec.CommandContext(ctx, "modprobe", arguments...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("load kernel module %s: %w: %s", module, err, bytes.TrimSpace(output))
	}

	return nil
}
