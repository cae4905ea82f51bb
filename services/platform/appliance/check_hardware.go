package appliance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"antler/api/config"
	"antler/api/constants"
	"antler/services/host/wait"
	"antler/services/platform/appliance/bootconfig"
	"antler/services/platform/appliance/hardware"
)

// hardwareInterval is the time between checks while a device or an address is missing.
const hardwareInterval = 15 * time.Second

// CheckHardware reports the disks, interfaces and addresses that the machine lacks, on the console and in
// antler-status.txt. It returns once nothing is missing, or when ctx is done.
func CheckHardware(ctx context.Context, console io.Writer, cfg *config.Config) error {
	publish := func(report string) error {
		if report != "" {
			fmt.Fprintf(console, "antlerd: this machine does not match its configuration:\n%s", report)
		}

		return bootconfig.Mount(filepath.Join(constants.RunDir, "boot-partition"), bootMount, func(boot bootconfig.Partition) error {
			return bootconfig.ReportHardware(boot, report)
		})
	}

	err := hardware.Machine{Host: config.LocalHost{}, Root: "/"}.Watch(ctx, cfg, publish, func(ctx context.Context) error {
		return wait.Sleep(ctx, hardwareInterval)
	})
	if errors.Is(err, context.Canceled) {
		return nil
	}

	return err
}
