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

// bootMount is where the boot partition is while it is looked at.
const bootMount = constants.RunDir + "/boot"

// k3sNote says that the image lacks the k3s that the configuration asks for.
func k3sNote(cfg *config.Config) string {
	missing := K3sMissing(cfg, "/")
	if missing == "" {
		return ""
	}

	return "node.k3s: " + missing
}

// takeOver says on the console what came of it and no more: the node goes on
// with the configuration that it has, if it has one. By then the partition is unmounted: whoever
// reads it here and pulls the plug finds it on the card as well.
func takeOver(console io.Writer, device, kept string) error {
	if kept == "" {
		kept = config.DefaultPath
	}

	var result bootconfig.Result

	err := bootconfig.Mount(device, bootMount, func(boot bootconfig.Partition) error {
		result = bootconfig.Take(boot, kept, time.Now(), k3sNote)

		return nil
	})

	if result.Message != "" {
		fmt.Fprintln(console, "antlerd:", result.Message)
	}

	for _, problem := range []error{result.Refused, result.Incomplete} {
		if problem != nil {
			fmt.Fprintln(console, "antlerd:", problem)
		}
	}

	if err != nil {
		fmt.Fprintln(console, "antlerd: going on with the configuration that is here:", err)
	}

	return result.Refused
}

// Boot applies the configuration to the host at boot. If bootPartition is not empty, it first imports the
// configuration file from that partition to configPath.
func Boot(console io.Writer, bootPartition, configPath string, load func() (*config.Config, error)) error {
	var refused error
	if bootPartition != "" {
		refused = takeOver(console, bootPartition, configPath)
	}

	if refused != nil {
		// The flag file drives the LED. If it cannot be written, the console still shows the error.
		_ = os.WriteFile(refusedFlag, nil, 0o644)
	}

	cfg, err := load()
	if refused != nil && errors.Is(err, fs.ErrNotExist) {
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
