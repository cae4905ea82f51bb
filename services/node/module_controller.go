package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/resources"
)

// Loader loads kernel modules.
type Loader interface {
	// Load returns nil if the module is loaded, whether by this call or earlier.
	Load(ctx context.Context, module string, parameters ...string) error
}

// ModuleController loads the kernel modules that this node's configuration needs, and ensures that DRBD calls Antler's
// fence-peer handler.
type ModuleController struct {
	Loader Loader
	// SysModule is /sys/module except in tests. Helper is the program that the kernel runs as DRBD's usermode helper.
	SysModule string
	Helper    string
	// FenceHandlerUnused reports whether the loaded DRBD is version 9, which needs no usermode helper. If it is nil,
	// the helper is required.
	FenceHandlerUnused func() bool
}

// Name implements controller.Controller.
func (*ModuleController) Name() string { return "node.ModuleController" }

// Inputs implements controller.Controller.
func (*ModuleController) Inputs() []controller.Input {
	return []controller.Input{resources.Input(resources.NodeConfigType, resources.NodeConfigID)}
}

// Outputs implements controller.Controller.
func (*ModuleController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.ModuleStatusType, Kind: controller.OutputExclusive}}
}

// moduleRetryInterval is how often a missing DRBD module is looked for. Talos loads modules concurrently with antlerd's
// start, and when the operator applies a patch.
const moduleRetryInterval = 10 * time.Second

// Run implements controller.Controller.
func (c *ModuleController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	var retry <-chan time.Time

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-retry:
		}

		cfg, err := safe.ReaderGetByID[*resources.NodeConfig](ctx, r, resources.NodeConfigID)
		if err != nil {
			return fmt.Errorf("read configuration: %w", err)
		}

		retry = nil

		for _, module := range c.needed(cfg.TypedSpec().Node.Replica) {
			loadErr := c.ensure(ctx, module)
			if loadErr != nil && strings.HasPrefix(module.name, "drbd") {
				retry = time.After(moduleRetryInterval)
			}

			err = safe.WriterModify(ctx, r, resources.NewModuleStatus(module.name), func(status *resources.ModuleStatus) error {
				if loadErr != nil && status.TypedSpec().Error == "" {
					logger.Warn("kernel module is missing", zap.String("module", module.name), zap.Error(loadErr))
				}

				status.TypedSpec().Loaded = loadErr == nil
				status.TypedSpec().Error = errorText(loadErr)

				return nil
			})
			if err != nil {
				return fmt.Errorf("report module %q: %w", module.name, err)
			}
		}

		r.ResetRestartBackoff()
	}
}

// module is a kernel module with the parameters it is loaded with.
type module struct {
	name       string
	parameters map[string]string
}

func (c *ModuleController) needed(replica config.Replica) []module {
	modules := []module{
		// tcp_diag is needed to close stale connections to the floating address.
		{name: "tcp_diag"},
		{name: "vsock"},
		{name: "fuse"},
	}

	if replica.Device != "" {
		modules = append(modules, module{
			name: "drbd",
			// Antler uses only one minor. The helper is the fence-peer handler.
			parameters: map[string]string{"usermode_helper": c.Helper, "minor_count": "4"},
		})

		// DRBD 9 has its transport in a module that it cannot load itself on Talos 1.14. The version is known only once
		// DRBD is loaded; where antlerd loads it, the kernel loads the transport on demand.
		if c.FenceHandlerUnused != nil && c.FenceHandlerUnused() {
			modules = append(modules, module{name: "drbd_transport_tcp"})
		}
	}

	return modules
}

func (c *ModuleController) ensure(ctx context.Context, m module) error {
	var arguments []string

	for key, value := range m.parameters {
		arguments = append(arguments, key+"="+value)
	}

	err := c.Loader.Load(ctx, m.name, arguments...)
	if err != nil {
		return err
	}

	helper, wanted := m.parameters["usermode_helper"]
	if !wanted || c.FenceHandlerUnused != nil && c.FenceHandlerUnused() {
		return nil
	}

	return c.setHelper(m.name, helper)
}

// setHelper corrects the usermode helper of a module that was already loaded with a different one. Without Antler's
// handler, DRBD never consults the quorum and suspended I/O is never resumed.
func (c *ModuleController) setHelper(name, helper string) error {
	path := filepath.Join(c.SysModule, name, "parameters", "usermode_helper")

	current, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read DRBD's usermode helper: %w", err)
	}

	if strings.TrimSpace(string(current)) == helper {
		return nil
	}

	err = os.WriteFile(path, []byte(helper), 0o644)
	if err != nil {
		return fmt.Errorf("set DRBD's usermode helper to %s: %w (load drbd with usermode_helper=%s)", helper, err, helper)
	}

	return nil
}

func errorText(err error) string {
	if err == nil {
		return ""
	}

	return err.Error()
}
