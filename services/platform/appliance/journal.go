package appliance

import (
	"path/filepath"

	"go.uber.org/zap"

	"antler/api/constants"
	"antler/services/host/command"
	"antler/services/platform/appliance/journal"
)

// NewJournal returns the appliance's journal, which is persisted on the state partition.
func NewJournal(logger *zap.Logger) *journal.Journal {
	return &journal.Journal{
		Dir: filepath.Join(constants.StateDir, "journal"), Cursor: filepath.Join(constants.RunDir, "journal.cursor"),
		Runner: command.Exec{}, Logger: logger,
	}
}
