package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"antler/api/resources"
	"antler/services/host/ext4"
)

// StateDiskController looks at the disk now and then.
type StateDiskController struct {
	// Look returns why nothing more can be written, nil if it can.
	Look func() error
	// Interval between two looks.
	Interval time.Duration
}

// StateDiskInterval is the product's.
const StateDiskInterval = 30 * time.Second

// Name implements controller.Controller.
func (*StateDiskController) Name() string { return "node.StateDiskController" }

// Inputs implements controller.Controller.
func (*StateDiskController) Inputs() []controller.Input { return nil }

// Outputs implements controller.Controller.
func (*StateDiskController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.StateDiskStatusType, Kind: controller.OutputExclusive}}
}

// Run implements controller.Controller.
func (c *StateDiskController) Run(ctx context.Context, r controller.Runtime, _ *zap.Logger) error {
	ticker := time.NewTicker(c.Interval)
	defer ticker.Stop()

	for {
		err := safe.WriterModify(ctx, r, resources.NewStateDiskStatus(), func(status *resources.StateDiskStatus) error {
			status.TypedSpec().Error = ""
			if wrong := c.Look(); wrong != nil {
				status.TypedSpec().Error = wrong.Error()
			}

			return nil
		})
		if err != nil {
			return fmt.Errorf("report the state's disk: %w", err)
		}

		r.ResetRestartBackoff()

		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// leastState is what must be free for the quorum's log, the configuration and the system's
// log, in bytes.
const leastState = 32 << 20

// Writable returns why nothing more can be written below dir, nil if it can. It writes
// nothing to find out.
func Writable(dir string) error {
	var stat unix.Statfs_t

	err := unix.Statfs(dir, &stat)
	if err != nil {
		return fmt.Errorf("look at the file system of %s: %w", dir, err)
	}

	failed, err := ext4.Errors(dir)
	if err != nil {
		return err
	}

	if failed > 0 || stat.Flags&unix.ST_RDONLY != 0 {
		return errors.New("it takes no more writes after an error")
	}

	if free := stat.Bavail * uint64(stat.Bsize); free < leastState {
		return fmt.Errorf("it is full, %d MiB are left", free>>20)
	}

	return nil
}
