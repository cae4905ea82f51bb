package metadata

import (
	"context"
	"errors"
	"fmt"

	"go.uber.org/zap"

	"antler/services/mfs/files"
)

// export starts copying a backup into the volume. The next backup does not wait for it, because without chunkservers
// the copy blocks for a day and cannot be interrupted. Nor does a failed export bring the next backup forward: the
// retained backups would soon all be from the same hour.
func (b *backups) export(ctx context.Context, source files.Source) {
	if b.Export == nil || !b.serving {
		return
	}

	if b.stopExport != nil {
		b.status.ExportError = "an earlier backup is still being written to the volume: check for missing chunkservers"

		return
	}

	ctx, b.stopExport = context.WithTimeout(ctx, backupTimeout)

	go func() {
		err := b.Export(ctx, source)
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("%w: %w", ctx.Err(), err)
		}

		b.exported <- err
	}()
}

// finishExport records the result of an export.
func (b *backups) finishExport(err error) {
	b.stopExport()
	b.stopExport, b.status.ExportError = nil, ""

	if err != nil && !errors.Is(err, context.Canceled) {
		b.status.ExportError = err.Error()
		b.logger.Warn("failed to copy the backup to its volume", zap.Error(err))
	}
}
