//go:build vm

package failover

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/constants"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/native"
	"antler/services/metadata"
)

func TestBlankDirectoryRebuilt(t *testing.T) {
	onlyRaft(t)

	s := begin(t, "one command rebuilds a node whose metadata directory is blank, in service")
	s.testRebuild("rm -r metadata")
}

func TestDamagedDirectoryRebuilt(t *testing.T) {
	onlyRaft(t)

	s := begin(t, "one command rebuilds a node whose Raft log and changelogs are damaged, in service")
	s.testRebuild("for file in metadata/raft-*/wal/*.wal metadata/mfs/changelog.*; do head -c 256 /dev/urandom | dd of=$file bs=1 seek=512 conv=notrunc; done")
}

// testRebuild runs the script on the chunk disk of a standby, has the node rebuilt, and reads everything back from it.
func (s *scenario) testRebuild(damage string) {
	m := s.otherReplica()

	s.powerCut(m)

	_, err := m.OnDisk(s.ctx, "chunks", damage)
	s.must(err)

	s.powerOn(m)
	s.must(s.cluster.AwaitStatus(s.ctx, "the advice to replace "+m.Name, func(status *antlerv1.ClusterStatus) bool {
		return lab.NeedsReplacement(status, m.Name)
	}))

	var plan antlerv1.ReplaceNodeResponse

	s.runJSON(&plan, "node", "replace", m.Name)
	s.expectOutput("", "node", "replace", m.Name, "--discard-store", plan.GetOldStore(), "--reason", "a test")

	s.awaitHealthy()
	s.expectNoEvent("authority.lease-lost")
	s.checkNoOutage()

	s.switchTo(m)
	s.checkNoLoss()
}

// switchTo makes the machine the active node, and waits until it serves the workload.
func (s *scenario) switchTo(m *lab.Machine) {
	s.Helper()

	s.expectOutput("", "switchover", m.Name)
	s.expectActive(m)
	s.active = m

	s.must(s.workload.AwaitAcknowledged(s.ctx, time.Now(), minOps))
}

// The Raft log is compacted to 16,384 entries after a snapshot, which takes 4,096 new ones: see
// docs/design/raft-engine.md. Both numbers here are a little higher.
const keptEntries, snapshotEntries = 16500, 4200

func TestPlannedSnapshotTransfer(t *testing.T) {
	onlyNative(t)
	t.Parallel() // the other parallel tests have clusters of their own

	s := begin(t, "a node that was away for longer than the Raft log reaches receives a snapshot, and can then serve")
	away, dir := s.otherReplica(), s.volume+"/many"

	s.powerCut(away)

	// One process waits for each mkdir, so each is a log entry.
	commit := func(first, last int) {
		s.run(s.active, fmt.Sprintf("mkdir -p %s && (cd %[1]s && seq %d %d | xargs mkdir) && echo made", dir, first, last))
	}

	const snapshots = "echo $(ls " + constants.MetadataPath + "/raft-*/snapshots | grep -v tmp)"

	// The log is removed in whole segments of 8 MiB. Links with long targets fill the one that the node needs next.
	s.run(s.active, fmt.Sprintf(`mkdir %s-links && seq -f "$(printf %%03900d 0)/%%g" 2300 | xargs /usr/bin/ln -s -t %[1]s-links && echo made`, dir))

	commit(1, keptEntries)
	before := s.run(s.active, snapshots)
	commit(keptEntries+1, keptEntries+snapshotEntries)
	s.run(s.active, fmt.Sprintf(`while [ "$(%s)" = '%s' ]; do sleep 0.2; done; echo compacted`, snapshots, before))

	// Log entries would be appended to the node's changelog, but a snapshot replaces the file.
	old, err := away.OnDisk(s.ctx, "chunks", "ls metadata/raft-*/files | grep ^changelog- | tail -n 1")
	s.must(err)

	back := time.Now()

	s.powerOn(away)
	s.awaitHealthy()
	s.switchTo(away)

	created, err := strconv.ParseInt(s.run(away, "stat -c %W "+constants.MetadataPath+"/raft-*/files/"+strings.TrimSpace(old)), 10, 64)
	s.must(err)

	// The two seconds allow for rounding. The old file is older by the time of all those commits.
	if created < back.Unix()-2 {
		s.Errorf("%s caught up from the log, not from a snapshot", away.Name)
	}

	s.expectAnswer(away, "ls "+dir+" | wc -l", strconv.Itoa(keptEntries+snapshotEntries))
	s.checkNoLoss()
}

// stockScript starts Debian's mfsmaster from a copy of a data directory, on ports of its own, and lists a directory of
// its file system.
const stockScript = `cp -a %[1]s /tmp/stock && mkdir /tmp/mnt && cd /tmp/stock
trap 'umount -l /tmp/mnt; %[2]s -c master.cfg kill >&2; rm -r /tmp/stock; rmdir /tmp/mnt' EXIT
echo '* / rw,alldirs,maproot=0' >exports.cfg
printf '%%s\n' WORKING_USER=mfs DATA_PATH=/tmp/stock EXPORTS_FILENAME=/tmp/stock/exports.cfg \
	MATOML_LISTEN_PORT=19419 MATOCS_LISTEN_PORT=19420 MATOCL_LISTEN_PORT=19421 >master.cfg
%[2]s -a -c master.cfg start >&2
mfsmount -H 127.0.0.1 -P 19421 /tmp/mnt >&2
(cd /tmp/mnt%[3]s && ` + listing + `)`

// listing prints the name, inode number and size of every file.
const listing = "find . -type f | sort | xargs stat -c '%%n %%i %%s'"

func TestStockMasterStartsFromAFollower(t *testing.T) {
	onlyNative(t)

	s := begin(t, "Debian's mfsmaster -a starts from a standby's data directory, and has every file")
	standby := s.otherReplica()

	s.checkNoLoss()

	want, err := s.active.Command(s.ctx, "sh", "-ec", fmt.Sprintf("cd %s; "+listing, s.volume)).Output()
	s.must(err)

	// The standby writes a change to its changelog a moment after the commit.
	s.eventually(func() error {
		var log strings.Builder

		cmd := standby.Command(s.ctx, "sh", "-ec", fmt.Sprintf(stockScript, metadata.DataPath, native.StockMasterPath, strings.TrimPrefix(s.volume, lab.MountPath)))
		cmd.Stderr = &log

		got, err := cmd.Output()
		if err != nil {
			s.must(fmt.Errorf("start Debian's mfsmaster: %w: %s", err, &log))
		}

		if string(got) != string(want) {
			return fmt.Errorf("the stock master lists %d files, which differ from the cluster's %d", bytes.Count(got, []byte("\n")), bytes.Count(want, []byte("\n")))
		}

		return nil
	})

	s.result.Figures["files"] = bytes.Count(want, []byte("\n"))
}
