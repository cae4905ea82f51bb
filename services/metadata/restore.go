package metadata

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/state"

	"antler/api/config"
	"antler/api/constants"
	"antler/services/mfs/files"
)

// StagePath is where a restore gathers what it will start from, before anything
// else is touched.
const StagePath = constants.StateDir + "/restore"

// HostPlaces are the places of this node that may hold metadata.
func HostPlaces(node string, backup config.Backup) files.Paths {
	places := files.Paths{
		Node: node, Data: DataPath, SavedIn: constants.MetadataPath,
		Metalogger: filepath.Join(constants.StateDir, "metalogger"), Backups: []string{config.DefaultBackupDir},
	}

	if dir := backup.Dir(); dir != config.DefaultBackupDir {
		places.Backups = append(places.Backups, dir)
	}

	return places
}

// HostAside saves the metadata of this node's replica where it can't be mounted.
func HostAside(node, device string) *Aside {
	return &Aside{
		Device: device, Data: strings.TrimPrefix(DataPath, constants.MetadataPath),
		Scratch: filepath.Join(constants.StateDir, "aside"), Backups: config.DefaultBackupDir, Node: node,
	}
}

// Install implements Disk.
func (HostDisk) Install(want files.Stored, epoch uint64) error {
	// What is put aside should be whole. But a restore needs nothing of it.
	_ = errors.Join(files.FlushChangelog(DataPath), files.ReplayJournal(DataPath))

	return files.Install(StagePath, DataPath, want, epoch)
}

// HostRebuilder has mfsmaster load what a restore on this host has staged.
func HostRebuilder(st state.State, cfg *config.Config, deadline time.Duration) *Rebuilder {
	return &Rebuilder{State: st, Config: cfg, Stage: StagePath, Own: giveToMFS, Deadline: deadline, Now: time.Now}
}

// giveToMFS makes a directory, and what is in it, mfsmaster's own.
func giveToMFS(dir string) error {
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		return os.Lchown(path, constants.MFSUser, constants.MFSUser)
	})
}
