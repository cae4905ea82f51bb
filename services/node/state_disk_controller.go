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

// StateDiskController periodically checks that the disk with the node's state is writable.
type StateDiskController struct {
	// Check returns an error if the disk is not writable.
	Check func() error
	// Interval is the time between checks.
	Interval time.Duration
}

// StateDiskInterval is the check interval in production.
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
			if failure := c.Check(); failure != nil {
				status.TypedSpec().Error = failure.Error()
			}

			return nil
		})
		if err != nil {
			return fmt.Errorf("update the state disk status: %w", err)
		}

		r.ResetRestartBackoff()

		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// minStateFree is the free space, in bytes, required for the Raft log, the configuration and the journal.
const minStateFree = 32 << 20

// CheckWritable returns an error if the file system of dir has failed, is read-only or is full. It does not write.
func CheckWritable(dir string) error {
	var stat unix.Statfs_t

	err := unix.Statfs(dir, &stat)
	if err != nil {
		return fmt.Errorf("stat the file system of %s: %w", dir, err)
	}

	failed, err := ext4.Errors(dir)
	if err != nil {
		return err
	}

	if failed > 0 || stat.Flags&unix.ST_RDONLY != 0 {
		return errors.New("the file system is read-only after an error")
	}

	if free := stat.Bavail * uint64(stat.Bsize); free < minStateFree {
		return fmt.Errorf("the file system is full (%d MiB free)", free>>20)
	}

	return nil
}
