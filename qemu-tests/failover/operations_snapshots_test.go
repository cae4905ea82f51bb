//go:build vm

package failover

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/reasons"
)

// snapshots returns the names of a volume's snapshots of one origin.
func (s volumeCase) snapshots(of, origin string) (names []string) {
	var reply antlerv1.ListSnapshotsResponse

	s.decode("snapshot list "+of, &reply)

	for _, snapshot := range reply.GetSnapshots() {
		if snapshot.GetOrigin() == origin {
			names = append(names, snapshot.GetName())
		}
	}

	return names
}

// expireNames waits until a mount has forgotten the directory that a restore replaced (mfsdirentrycacheto).
func (volumeCase) expireNames() { time.Sleep(1100 * time.Millisecond) }

func TestOperationsSnapshots(t *testing.T) {
	s := volumeCase{begin(t, "volumes are snapshotted, cloned, restored and modified with antlerctl")}

	s.do("create db --size 10MiB --copies 3", "db")
	s.in("db", "echo monday >table; ln table link; sync table")
	s.do("snapshot create db monday", "monday")
	s.in("db", "echo tuesday >table; echo x >later; sync table later")

	s.do("clone db-old --from-snapshot monday", "3CP")
	s.do("clone db-new --from-volume db", "3CP")
	s.in("db-old", "grep monday table; test table -ef link")
	s.in("db-new", "grep tuesday table")
	s.refused("clone db-old --from-volume db", reasons.VolumeExists)
	s.refused("clone tiny --from-volume db --size 1MiB", reasons.VolumeState)
	s.refused("snapshot create db-new monday", reasons.VolumeExists)
	s.refused("restore db-new --from-snapshot monday --yes", reasons.VolumeState)

	s.do("modify db --copies 2", "Nothing was changed")
	require.EqualValues(s, 3, s.get("db").GetCopies())
	s.do("modify db --copies 2 --trash-time 0s --yes", "2CP")
	s.in("db", "mfsgetsclass table | grep 2CP; mfsgettrashretention table | grep ': 0'")

	s.checkRestore()

	s.do("snapshot delete monday", "Nothing was changed")
	s.do("snapshot list db", "monday")
	s.do("snapshot delete monday --yes", "deleted")
	require.Empty(s, s.snapshots("db", "manual"))
	s.awaitPurged()
	s.in("db-old", "grep monday table")
	s.checkNoLoss()
}

// checkRestore restores the volume db from the snapshot monday, and undoes that.
func (s volumeCase) checkRestore() {
	cfg, err := config.LoadFile(filepath.Join(s.cluster.Dir, "config", "n1.yaml"), time.Now())
	s.must(err)

	before := s.get("db")

	s.do("restore db --from-snapshot monday", "Nothing was changed")
	s.in("db", fmt.Sprintf("cd /run; mkdir -p db; mfsmount /run/db -H %s -S %s -o mfswritecachesize=16,mfspassword=%s",
		cfg.Cluster.Floating[0].Addr(), before.GetPath(), cfg.Cluster.Password))
	s.refused("restore db --from-snapshot monday --yes", reasons.VolumeState)
	s.in("db", "grep tuesday table; umount /run/db")
	s.eventually(func() error { // mfsmount ends its session after umount returns
		_, err := s.antlerctl("volume", "restore", "db", "--from-snapshot", "monday")

		return err
	})

	s.do("restore db --from-snapshot monday --yes", "is restored")
	s.expireNames()
	s.in("db", "grep monday table; test ! -e later; mfsgetsclass table | grep 2CP; truncate -s 11M big 2>&1 | grep -i quota")
	require.Equal(s, before.GetId(), s.get("db").GetId())

	s.do("restore db --yes --from-snapshot "+s.snapshots("db", "restore")[0], "is restored")
	s.expireNames()
	s.in("db", "grep tuesday table; test -e later")
}

func TestOperationsVolumesAcrossFailover(t *testing.T) {
	s := volumeCase{begin(t, "restores, a purge and a snapshot schedule continue after a power cut of the active node")}

	s.do("create many --size 1GiB", "many")
	s.in("many", "mkdir keep drop; seq -f keep/%g 1000 | xargs -P8 -n125 truncate -s 1; mfsmakesnapshot keep drop/all; find . -type f | xargs -P8 -n250 rm")
	s.do("create shop --size 10MiB", "shop")
	s.in("shop", "echo good >state; sync state")
	s.do("snapshot create shop good", "good")
	s.in("shop", "echo bad >state; sync state")
	s.do("schedule set shop --every 1m --keep 1", "shop")
	s.until("the schedule takes a snapshot", func() bool { return len(s.snapshots("shop", "schedule")) > 0 })
	s.must(s.cluster.AwaitFollower(s.ctx))

	scheduled := s.snapshots("shop", "schedule")
	commands := []string{"trash restore many keep", "trash purge many drop --yes", "restore shop --from-snapshot good --yes"}
	outputs := make(chan string, len(commands))

	for _, command := range commands {
		go func() {
			output, err := s.cli().Command(s.ctx, strings.Fields("volume "+command)...).CombinedOutput()
			outputs <- fmt.Sprintf("$ antlerctl volume %s\n%serror: %v", command, output, err)
		}()
	}

	s.in("many", "until test -e keep/1; do sleep 0.01; done")
	s.awaitService(s.powerCut(s.active), gapPowerCut)

	interrupted := 0

	for range commands {
		output := <-outputs
		s.Log(output)
		require.Contains(s, output, "error: <nil>")

		interrupted += strings.Count(output, "retrying for")
	}

	s.result.Figures["commands_interrupted"] = interrupted
	require.Positive(s, interrupted, "the power cut interrupted no command")
	s.expectPromotions(1) // the follower could replay every change

	s.powerOn(s.active)
	s.expireNames()
	s.in("many", "test $(find . -type f | wc -l) = 1000; test $(ls keep | wc -l) = 1000")
	s.in("shop", "grep good state")
	require.Empty(s, s.trash("many").GetFiles())

	s.until("the schedule replaces its snapshot", func() bool {
		now := s.snapshots("shop", "schedule")

		return len(now) == 1 && now[0] > scheduled[len(scheduled)-1]
	})

	// Each attempt of the restore takes a backup, and the power cut can interrupt one.
	backups := s.snapshots("shop", "restore")
	require.Contains(s, []int{1, 2}, len(backups))
	s.do("clone replaced --from-snapshot "+backups[len(backups)-1], "replaced")
	s.in("replaced", "grep bad state")

	require.Len(s, s.snapshots("shop", "manual"), 1)
	s.do("schedule list", "shop")
	s.do("schedule delete shop", "removed")
	s.awaitHealthy()
	s.checkNoLoss()
}
