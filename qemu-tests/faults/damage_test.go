//go:build vm

package faults

import (
	"context"
	"fmt"
	"strings"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/constants"
	"antler/qemu-tests/lab"
	"antler/services/timing"
)

// Patterns of the raft engine's files, relative to the metadata directory.
const (
	logFiles       = "raft-*/wal/*.wal"
	changelogFiles = "mfs/changelog*"
)

// findData sets $f to the newest file that matches the pattern and has enough data to damage, and $end to the end of
// that data. A file of the Raft log is preallocated, so zeros follow.
const findData = `set -e; cd ` + constants.ReplicaSubdir + `
for f in $(ls -t %s); do
	end=$(cmp -l $f /dev/zero 2>/dev/null | awk 'END { print $1 + 0 }')
	[ $end -lt 256 ] || break
done
[ $end -ge 256 ]
echo $f: $end bytes
`

const (
	// tear removes the end of the last write, and keeps any preallocated space.
	tear = `size=$(stat -c %s $f); truncate -s $((end - 20)) $f; [ $size = $end ] || truncate -s $size $f`
	// corrupt overwrites 64 bytes in the middle of the data.
	corrupt = `printf %064d 0 | tr 0 X | dd of=$f bs=1 seek=$((end / 2)) conv=notrunc status=none`
)

// voterDir holds a voter's identity, and with DRBD also its Raft log.
const voterDir = constants.StateDir + "/raft"

// injectDamage injects one of damageKinds.
func (r *run) injectDamage(kind Kind, m *lab.Machine) {
	switch kind {
	case LogTorn:
		r.damageFile(m, logFiles, tear)
	case LogCorrupted:
		r.damageFile(m, logFiles, corrupt)
	case ChangelogTorn:
		r.damageFile(m, changelogFiles, tear)
	case ChangelogCorrupted:
		r.damageFile(m, changelogFiles, corrupt)
	case StoreDamaged:
		r.damageStore(m, "for f in "+voterDir+"/*.db "+constants.MetadataPath+"/"+logFiles+"; do "+
			"[ ! -e $f ] || dd if=/dev/urandom of=$f bs=4096 count=16 conv=notrunc,fsync; done")
	case StoreEmptied:
		r.damageStore(m, "rm -rf "+voterDir+" "+constants.MetadataPath+"/raft-*")
	}

	r.damaged = m
}

// damageFile cuts the machine's power, and applies the script to the file that findData selects.
func (r *run) damageFile(m *lab.Machine, pattern, script string) {
	// Otherwise the power cut may leave no changelog to damage.
	r.runFault(m, "sync -f "+constants.MetadataPath)
	r.powerCut(m)

	output, err := m.OnDisk(r.ctx, r.cluster.MetadataDisk(), fmt.Sprintf(findData, pattern)+script)
	if err != nil {
		r.Fatalf("damage %s on %s: %v", pattern, m.Name, err)
	}

	r.cluster.Logf("%s: damaged %s", m.Name, strings.TrimSpace(output))
}

// damageStore runs the command while antlerd is stopped, and then cuts the machine's power.
func (r *run) damageStore(m *lab.Machine, command string) {
	r.mustRun(m, "kill -STOP $(pidof antlerd) && "+command+" && sync -f "+constants.StateDir+" && { sync -f "+constants.MetadataPath+" || true; }")
	r.powerCut(m)
}

// awaitVoteLost waits until the status asks for the replacement of the machine's store, and no longer counts its vote.
// It then leaves the leader time to try a transfer of the leadership.
func (r *run) awaitVoteLost(m *lab.Machine) {
	r.within(settleTimeout, func(ctx context.Context) error {
		return r.cluster.AwaitStatus(ctx, "the lost vote of "+m.Name, func(status *antlerv1.ClusterStatus) bool {
			voters := status.GetAuthority()

			return lab.NodeStatus(status, m.Name).GetAlive() && lab.NeedsReplacement(status, m.Name) && voters.GetVotersAlive() < voters.GetVoters()
		})
	})

	r.sleep(timing.Default().TransferDelay*time.Duration(lab.TimeoutMultiplier()) + time.Second)
}
