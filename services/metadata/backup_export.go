package metadata

import (
	"context"
	"errors"
	"fmt"

	"go.uber.org/zap"

	"antler/services/mfs/files"
)

// export begins to copy a backup into the volume. The next backup doesn't wait for that: without chunkservers it takes a
// day, and nothing ends it. Nor is it any sooner where that fails: those in the directory would soon all be of the same hour.
func (b *backups) export(ctx context.Context, source files.Source) {
	if b.Export == nil || !b.serving {
		return
	}

	if b.stopExport != nil {
		b.status.ExportError = "an earlier one is still being written there: are chunkservers missing?"

		return
	}

	ctx, b.stopExport = context.WithTimeout(ctx, backupPatience)

	go func() {
		err := b.Export(ctx, source)
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("%w: %w", ctx.Err(), err)
		}

		b.exported <- err
	}()
}

// exportOver notes what came of it.
func (b *backups) exportOver(err error) {
	b.stopExport()
	b.stopExport, b.status.ExportError = nil, ""

	if err != nil && !errors.Is(err, context.Canceled) {
		b.status.ExportError = err.Error()
		b.logger.Warn("the backup was not copied into its volume", zap.Error(err))
	}
}
