package metadata

import (
	"context"
	"os"
	"time"

	"antler/api/config"
	"antler/services/mfs/files"
)

// Backups creates and finds this node's metadata backups.
type Backups interface {
	// Newest returns the time of the latest backup, or the zero time if there is none.
	Newest() (time.Time, error)
	// Make creates a backup that reaches at least version, and removes expired ones. It may return long after ctx is
	// done, but then has no file on the replica open.
	Make(ctx context.Context, version uint64) (files.Source, error)
}

// HostBackups implements Backups with a directory on this node.
type HostBackups struct {
	Config config.Backup
	Paths  files.Paths
	// Master is the master on this node.
	Master Prober
	Now    func() time.Time
}

func (b HostBackups) files() files.Backups {
	backups := files.Backups{Dir: b.Config.Dir(), Paths: b.Paths}
	if backups.Dir == config.DefaultBackupDir {
		backups.Reserve = reservedSpace
	}

	return backups
}

// Newest implements Backups.
func (b HostBackups) Newest() (time.Time, error) {
	err := b.ensureDefaultDir()
	if err != nil {
		return time.Time{}, err
	}

	return b.files().Newest()
}

// ensureDefaultDir creates the default backup directory. It never creates a configured one, because the operator may
// have forgotten to mount it.
func (b HostBackups) ensureDefaultDir() error {
	if b.Config.Dir() != config.DefaultBackupDir {
		return nil
	}

	return os.MkdirAll(config.DefaultBackupDir, 0o700)
}

// Make implements Backups.
func (b HostBackups) Make(ctx context.Context, version uint64) (files.Source, error) {
	now := b.Now()

	err := b.Master.Save(ctx)
	if err != nil {
		return files.Source{}, err
	}

	source, err := b.files().Make(ctx, now, version)
	if err != nil {
		return source, err
	}

	return source, b.files().Prune(b.Config.Keep, now)
}
