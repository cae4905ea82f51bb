//go:build vm

package failover

import (
	"fmt"
	"slices"
	"testing"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/qemu-tests/lab"
)

func TestPlannedBackupsIntoAVolume(t *testing.T) {
	s := begin(t, "scheduled backups are exported to a volume, and a backup copied from it to another node is a restore source")
	witness := s.third

	s.must(s.cluster.ScheduleBackups(config.Backup{Every: time.Minute, Keep: 1, Volume: "backups"}))
	s.applyConfig(s.cluster.Machines...)
	s.must(s.cluster.AwaitProblem(s.ctx, "BACKUP_NOT_EXPORTED", lab.AnyNode))

	volume, err := s.cluster.CreateVolume(s.ctx, witness, "backups", 1<<30)
	s.must(err)

	const old = "20200101T000000Z-n9"

	// The next backup prunes this old one.
	s.run(witness, fmt.Sprintf("mkdir %s/%s; while [ -d %[1]s/%[2]s ]; do sleep 1; done; echo gone", volume, old))
	s.run(witness, fmt.Sprintf("mkdir -p %s && cp -a %s/2* %[1]s/carried && echo carried", config.DefaultBackupDir, volume))

	var sources antlerv1.ListSourcesResponse

	s.runJSON(&sources, "metadata", "sources")

	if !slices.ContainsFunc(sources.GetSources(), func(source *antlerv1.MetadataSource) bool {
		return source.GetName() == witness.Name+"/backup-carried" && source.GetVersion() > 0
	}) {
		s.Errorf("the backup copied out of the volume is not a usable source: %v", &sources)
	}

	s.must(s.cluster.ScheduleBackups(config.Backup{}))
	s.applyConfig(s.cluster.Machines...)
	s.awaitHealthy()
	s.checkNoLoss()
}
