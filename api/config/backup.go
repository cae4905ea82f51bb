package config

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"antler/api/constants"
)

// Metadata configures the replication, backups and restores of metadata.
type Metadata struct {
	// Replication selects the engine that replicates the metadata. `raft` needs one, three or five `metadata` nodes and
	// nothing else. `drbd` needs two with a replica device each, a `witness`, and the DRBD kernel module. It cannot be
	// changed once the cluster exists. Default: `drbd`.
	Replication Replication `yaml:"replication,omitempty"`
	// Backup schedules metadata backups, which the active node makes. They are disabled by default.
	Backup Backup `yaml:"backup,omitempty"`
	// AwaitRestore makes a new cluster wait for an operator to restore the metadata of a lost cluster, instead of
	// creating an empty file system. It has no effect once a file system exists. Default: false.
	AwaitRestore bool `yaml:"awaitRestore,omitempty"`
	// DisableFollowers keeps standby nodes from holding the metadata in memory. That frees about as much memory as
	// mfsmaster uses, but every failover then loads the metadata, which takes longer the more files there are.
	// Default: false.
	DisableFollowers bool `yaml:"disableFollowers,omitempty"`
}

// Backup is the schedule of metadata backups.
type Backup struct {
	// Directory is the absolute path under which each backup gets a subdirectory. It is local to each metadata node:
	// after a failover, the new active node uses its own. It must not be on MooseFS, on the replica, in memory
	// or in a system directory; on the appliance image it must be below `/var`. Default: `/var/lib/antler/backups`.
	Directory string `yaml:"directory,omitempty" form:"path"`
	// Every is the interval between backups, at least 1m. It is required if any `backup` key is set.
	Every time.Duration `yaml:"every,omitempty"`
	// Keep is the number of backups that each node retains; older ones are deleted. Range: 1 to 10000. It is required
	// if any `backup` key is set.
	Keep int `yaml:"keep,omitempty"`
	// Volume names an existing volume of this cluster that also receives each backup, so that a pod can copy it
	// off-site. In the volume, `keep` counts the backups of all nodes together. Default: none.
	Volume string `yaml:"volume,omitempty"`
}

// DefaultBackupDir is the default of Backup.Directory. Operators also copy backups there to restore from them.
const DefaultBackupDir = constants.StateDir + "/backups"

const (
	// minBackupInterval limits the load on mfsmaster, which dumps all of its metadata for each backup.
	minBackupInterval = time.Minute
	maxBackups        = 10_000
)

// volumeName matches the syntax of a volume name. Only a running cluster can check that the volume exists.
var volumeName = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$`)

// Enabled reports whether backups are scheduled.
func (b Backup) Enabled() bool { return b.Every > 0 }

// Dir returns Directory, or its default.
func (b Backup) Dir() string {
	if b.Directory == "" {
		return DefaultBackupDir
	}

	return b.Directory
}

func (c Cluster) validateBackup(p *Problems) {
	const path = "cluster.metadata.backup"

	b := c.Metadata.Backup
	if b == (Backup{}) {
		return
	}

	if b.Every < minBackupInterval {
		p.add(path+".every", fmt.Sprintf("%s is less than %s", b.Every, minBackupInterval), "set an interval such as 1h, or remove the backup section")
	}

	if b.Keep < 1 || b.Keep > maxBackups {
		p.add(path+".keep", fmt.Sprintf("%d is outside the range 1..%d", b.Keep, maxBackups), "set the number of backups to retain, for example 24")
	}

	if b.Volume != "" && !volumeName.MatchString(b.Volume) {
		p.add(path+".volume", fmt.Sprintf("%q is not a valid volume name", b.Volume), "use a name from `antlerctl volume list`")
	}

	dir := b.Dir()
	if !isPath(dir) {
		p.add(path+".directory", fmt.Sprintf("%q is not a clean absolute path", dir), "use, for example, "+DefaultBackupDir)

		return
	}

	for _, taken := range []struct{ dir, why string }{
		{constants.MountPath, "is on the MooseFS file system that it backs up"},
		{constants.AdminMountPath, "is on the MooseFS file system that it backs up"},
		{constants.MetadataParent, "is on the replica and would be lost with it"},
		{constants.RunDir, "is lost when the node reboots"},
	} {
		if dir == taken.dir || strings.HasPrefix(dir, taken.dir+"/") {
			p.add(path+".directory", dir+" "+taken.why, "use a directory on another disk, for example "+DefaultBackupDir)
		}
	}
}
