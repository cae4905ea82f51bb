package appliance

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"antler/api/config"
	"antler/api/constants"
	"antler/services/platform/appliance/bootconfig"
)

// bootMount is the temporary mount point of the boot partition.
const bootMount = constants.RunDir + "/boot"

// k3sNote returns a warning if the configuration enables k3s and the image does not include it.
func k3sNote(cfg *config.Config) string {
	missing := K3sMissing(cfg, "/")
	if missing == "" {
		return ""
	}

	return "node.k3s: " + missing
}

// importBootConfig imports antler.yaml and prints the result on the console. It returns an error only if the file was
// rejected; after any failure, the node continues with its stored configuration, if it has one.
//
// The result is printed after the partition is unmounted, so it is already on the boot device if an operator reads the
// console and cuts the power.
func importBootConfig(console io.Writer, device, storedPath string) error {
	if storedPath == "" {
		storedPath = config.DefaultPath
	}

	importConfig := bootconfig.Import
	if info, err := NewUpgrader().Paths.BootInfo(); err == nil && info.Trial {
		importConfig = bootconfig.ImportInTrial
	}

	var result bootconfig.Result

	err := bootconfig.Mount(device, bootMount, func(boot bootconfig.Partition) error {
		result = importConfig(boot, storedPath, time.Now(), k3sNote)

		return nil
	})

	if result.Message != "" {
		fmt.Fprintln(console, "antlerd:", result.Message)
	}

	for _, problem := range []error{result.Rejected, result.Incomplete} {
		if problem != nil {
			fmt.Fprintln(console, "antlerd:", problem)
		}
	}

	if err != nil {
		fmt.Fprintln(console, "antlerd: continuing with the stored configuration:", err)
	}

	return result.Rejected
}

// Boot applies the configuration to the host at boot. If bootPartition is not empty, it first imports the
// configuration file from that partition to configPath.
func Boot(console io.Writer, bootPartition, configPath string, load func() (*config.Config, error)) error {
	var rejected error
	if bootPartition != "" {
		rejected = importBootConfig(console, bootPartition, configPath)
	}

	if rejected != nil {
		// The flag file drives the LED. If it cannot be written, the console still shows the error.
		_ = os.WriteFile(rejectedFlag, nil, 0o644)
	}

	cfg, err := load()
	if rejected != nil && errors.Is(err, fs.ErrNotExist) {
		return errors.New("this node has no configuration yet")
	}

	if err != nil {
		return err
	}

	if note := k3sNote(cfg); note != "" {
		fmt.Fprintln(console, "antlerd:", note)
	}

	return Prepare(cfg, "/")
}
