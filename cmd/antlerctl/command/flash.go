package command

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"antler/image/flash"
)

const flashHelp = `Write an image and a node configuration to a card, and verify them by reading them back.
The image may be compressed (.img.xz). TARGET may also be a file, which is created as
the disk of a virtual machine.

Nothing is written unless all of these hold:
  - The image is an Antler image, and the configuration is valid.
  - The target is a whole disk, is not in use, and is large enough.
  - The target is blank, or --erase is given.

Without --node-config, copy the node's file to antler.yaml on the card's ANTLER
partition afterwards. Raspberry Pi Imager and dd can also write the image.

On macOS and Windows, TARGET must be a file. Write that file to the card with Raspberry
Pi Imager.`

const flashExample = `  lsblk -o NAME,SIZE,MODEL,MOUNTPOINTS          # identify the card
  antlerctl flash antler-v1-arm64.img.xz /dev/sdX --node-config home/n1.yaml --erase
  antlerctl flash antler.img n1.img --node-config home/n1.yaml --size 8GiB`

func (a *app) flashCommand() *cobra.Command {
	var (
		options flash.Options
		size    sizeFlag
	)

	cmd := &cobra.Command{
		Use:     "flash IMAGE TARGET",
		Short:   "Write an image and a node configuration to a card",
		Long:    flashHelp,
		Example: flashExample,
		Args:    args(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			if a.node != "" || a.config != "" {
				return usageError{errors.New("--node and --config select a running cluster: pass the node's configuration file with --node-config")}
			}

			err := checkFlashTarget(argv[0], argv[1])
			if err != nil {
				return err
			}

			options.Image, options.Target = argv[0], argv[1]
			options.Size, options.Now = int64(size), a.Now()
			options.Progress = a.progress()

			result, err := flash.Write(cmd.Context(), options)
			if err != nil {
				return err
			}

			owner := result.Node
			if owner == "" {
				owner = "no node yet: copy a node configuration to antler.yaml on the ANTLER partition"
			}

			return a.showResult(flashResult{options.Target, result.Bytes, result.Node},
				fmt.Sprintf("%s: written and read back, %s, for %s", options.Target, formatSize(uint64(result.Bytes)), owner))
		},
	}
	cmd.Flags().StringVar(&options.Config, "node-config", "", "node configuration `FILE` from antlerctl gen config")
	cmd.Flags().BoolVar(&options.Erase, "erase", false, "overwrite a target that is not blank")
	cmd.Flags().Var(&size, "size", "size of the target, if it is a file: "+sizeHelp)

	return cmd
}

// flashResult is the JSON and YAML output of flash.
type flashResult struct {
	Target string `json:"target"`
	Bytes  int64  `json:"bytes"`
	// Node is the node that the card is for, or "" if no configuration was written.
	Node string `json:"node"`
}

// progress returns a function that prints transfer progress. With JSON or YAML output it prints nothing.
func (a *app) progress() func(step string, done, total int64) {
	if a.output != formatTable {
		return func(string, int64, int64) {}
	}

	return (&progressPrinter{out: a.Err, now: a.Now}).report
}

// progressPrinter prints the progress of a long step, once per second.
type progressPrinter struct {
	out  io.Writer
	now  func() time.Time
	step string
	// started is when the step began, and last is when progress was last printed.
	started, last time.Time
}

func (p *progressPrinter) report(step string, done, total int64) {
	now := p.now()
	if step != p.step {
		p.step, p.started, p.last = step, now, time.Time{}
	}

	if done < total && now.Sub(p.last) < time.Second {
		return
	}

	p.last = now

	rate := "-"
	if seconds := now.Sub(p.started).Seconds(); seconds > 0 {
		rate = formatSize(uint64(float64(done)/seconds)) + "/s"
	}

	end := ""
	if done == total {
		end = "\n"
	}

	// The trailing spaces erase the remainder of a longer previous line.
	_, _ = fmt.Fprintf(p.out, "\r%-9s %3d %%  %s of %s  %s      %s", step, done*100/total,
		formatSize(uint64(done)), formatSize(uint64(total)), rate, end)
}
