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

// StagePath is where a restore stages its metadata before it modifies anything else.
const StagePath = constants.StateDir + "/restore"

// HostPaths returns the paths on this node that may hold metadata.
func HostPaths(node string, backup config.Backup) files.Paths {
	paths := files.Paths{
		Node: node, Data: DataPath, SavedIn: constants.MetadataPath,
		Metalogger: filepath.Join(constants.StateDir, "metalogger"), Backups: []string{config.DefaultBackupDir},
	}

	if dir := backup.Dir(); dir != config.DefaultBackupDir {
		paths.Backups = append(paths.Backups, dir)
	}

	return paths
}

// HostExporter returns the ReplicaExporter for this node's replica.
func HostExporter(node, device string) *ReplicaExporter {
	return &ReplicaExporter{
		Device: device, Data: strings.TrimPrefix(DataPath, constants.MetadataPath),
		Scratch: filepath.Join(constants.StateDir, "aside"), Backups: config.DefaultBackupDir, Node: node,
	}
}

// Install implements Disk.
func (HostDisk) Install(want files.Stored, epoch uint64) error {
	// Try to complete the changelog that is moved aside. The restore does not need it, so errors are ignored.
	_ = errors.Join(files.FlushChangelog(DataPath), files.ReplayJournal(DataPath))

	return files.Install(StagePath, DataPath, want, epoch)
}

// HostRebuilder returns the Rebuilder for metadata staged on this host.
func HostRebuilder(st state.State, cfg *config.Config, timeout time.Duration) *Rebuilder {
	return &Rebuilder{State: st, Config: cfg, Stage: StagePath, Chown: chownToMFS, Timeout: timeout, Now: time.Now}
}

// chownToMFS recursively makes mfsmaster's user the owner of a directory.
func chownToMFS(dir string) error {
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		return os.Lchown(path, constants.MFSUser, constants.MFSUser)
	})
}
