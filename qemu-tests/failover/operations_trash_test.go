//go:build vm

package failover

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/constants"
	"antler/api/reasons"
	"antler/qemu-tests/lab"
)

// volumeCase is a scenario about volumes of its own. Its commands are the words after "antlerctl volume".
type volumeCase struct{ *scenario }

func (s volumeCase) do(command, want string) {
	s.Helper()
	s.Logf("$ antlerctl volume %s\n%s", command, s.expectOutput(want, strings.Fields("volume "+command)...))
}

func (s volumeCase) decode(command string, reply any) {
	s.Helper()
	s.runJSON(reply, strings.Fields("volume "+command)...)
}

func (s volumeCase) refused(command string, reason reasons.Reason) {
	s.Helper()

	var reply any

	if err := s.cli().RunJSON(s.ctx, &reply, strings.Fields("volume "+command)...); lab.ErrorReason(err) != string(reason) {
		s.Errorf("antlerctl volume %s: %v, want %s", command, err, reason)
	}
}

// in runs a script in a volume, which must succeed.
func (s volumeCase) in(name, script string) {
	s.Helper()

	_, err := s.clientNode.Console().Run(s.ctx, fmt.Sprintf("(set -e; cd %s/volumes/%s/data; %s) </dev/null", constants.MountPath, name, script))
	s.must(err)
}

func (s volumeCase) get(name string) *antlerv1.Volume {
	s.Helper()

	var reply antlerv1.VolumeServiceGetResponse

	s.decode("get "+name, &reply)

	return reply.GetVolume()
}

func (s volumeCase) trash(selection string) *antlerv1.ListTrashResponse {
	s.Helper()

	var reply antlerv1.ListTrashResponse

	s.decode("trash list "+selection, &reply)

	return &reply
}

func (s volumeCase) retained() *antlerv1.Retained {
	var reply antlerv1.GetStatusResponse

	s.runJSON(&reply, "status")

	return reply.GetCluster().GetSpace().GetRetained()
}

func (s volumeCase) until(what string, done func() bool) {
	s.Helper()
	s.eventually(func() error {
		if !done() {
			return fmt.Errorf("timed out waiting until %s", what)
		}

		return nil
	})
}

// awaitPurged waits until all purged volumes and snapshots are removed, and checks that they bypassed the trash.
func (s volumeCase) awaitPurged() {
	s.Helper()
	s.until("the purge is complete", func() bool { r := s.retained(); return r != nil && r.GetPurgingBytes() == 0 })

	for _, f := range s.trash("--all --limit 3000").GetFiles() {
		require.NotContains(s, f.GetPath(), ".purge")
	}
}

// hasChunksOf6MiB reports whether any node's disks hold a chunk of that size.
func (s volumeCase) hasChunksOf6MiB() bool {
	const count = `find $(grep ' ext4 ' /proc/mounts | cut -d' ' -f2 | grep antler) -xdev -name 'chunk_*' -size +6143k -size -6200k 2>/dev/null | wc -l`

	for _, m := range s.cluster.Machines {
		if strings.TrimSpace(s.run(m, count)) != "0" {
			return true
		}
	}

	return false
}

func TestOperationsTrashOutsideQuota(t *testing.T) {
	s := volumeCase{begin(t, "60 MiB deleted in a 10 MiB volume are shown, can be restored, and leave the disks when purged")}

	s.do("create churn --size 10MiB", "churn")
	s.in("churn", "for i in $(seq 10); do dd if=/dev/urandom of=f$i bs=1M count=6 conv=fsync status=none; md5sum f$i >/run/f$i.sum; rm f$i; done")
	s.do("list", "60")
	s.Log(s.expectOutput("retained trash", "status"))

	require.Zero(s, s.get("churn").GetUsedBytes())
	require.EqualValues(s, 60<<20, s.get("churn").GetTrash().GetSizeBytes())
	require.GreaterOrEqual(s, s.retained().GetTrash().GetSizeBytes(), uint64(60<<20))

	s.do("trash restore churn f3", "in 1 file")
	s.refused("trash restore churn f4", reasons.VolumeState) // beyond the quota
	s.in("churn", "md5sum -c /run/f3.sum; rm f3")

	s.do("trash purge churn", "Nothing was changed")
	require.Len(s, s.trash("churn").GetFiles(), 10)
	require.True(s, s.hasChunksOf6MiB())

	s.do("trash purge churn --truncate --yes", "in 10 files")
	require.Empty(s, s.trash("churn").GetFiles())

	purged := time.Now()

	s.until("the chunks are deleted", func() bool { return !s.hasChunksOf6MiB() })
	s.result.Figures["purge_to_free_ms"] = time.Since(purged).Milliseconds()
	s.checkNoLoss()
}

func TestOperationsTrashAndArchive(t *testing.T) {
	s := volumeCase{begin(t, "the trash and the archive are listed, restored and purged per volume")}

	s.do("create docs --size 10MiB", "docs")
	s.do("create docs2 --size 10MiB", "docs2")
	s.in("docs2", "echo other >note; rm note")

	// The second name makes a path of 256 bytes, whose length the master's pattern matching takes for 0.
	const odd = `"a/b/$(printf 'x\n\377,) y')" a/$(printf %0236d 0)`

	s.in("docs", `mkdir -p a/b; for f in `+odd+`; do echo odd >"$f"; done; chown -R 1000:1000 a; rm -r a; for v in old new; do echo $v >note; rm note; done`)
	s.do("trash list docs", `"a/b/x\n?,) y"`)
	s.do("trash restore docs /", "in 3 files")
	s.refused("trash restore docs note", reasons.VolumeState)
	s.refused("trash restore docs note --to ../../docs2", reasons.Invalid)
	s.refused("trash purge misspelt --yes", reasons.VolumeNotFound)
	s.do(fmt.Sprintf("trash restore docs --id %d --to earlier", s.trash("docs").GetFiles()[0].GetId()), "in 1 file")
	s.in("docs", `for f in `+odd+`; do grep -q odd "$f"; done; test $(stat -c %u a/b) = 1000; grep new note; grep old earlier/note; rm -r *`)
	s.do("trash purge docs --until 1h --yes", "nothing to purge")
	s.do("trash purge docs --yes", "in 4 files")
	require.Len(s, s.trash("docs2").GetFiles(), 1)

	// Truncating a purged file leaves the data that it shares with another.
	s.in("docs2", "echo shared >first; sync first; mfsmakesnapshot first second; rm first")
	s.do("trash purge docs2 first --truncate --yes", "in 1 file")
	s.in("docs2", "grep shared second")
	require.Positive(s, s.retained().GetHeldBytes(), "the files of docs were purged without --truncate")

	// The help says that holes count, and that each hard link does.
	s.in("docs", "truncate -s 2M sparse; ln sparse link")
	require.EqualValues(s, 4<<20, s.get("docs").GetUsedBytes())

	before := s.retained().GetArchiveBytes()

	var deleted antlerv1.VolumeServiceDeleteResponse

	s.refused("purge docs --yes", reasons.VolumeNotFound)
	s.do("delete docs --keep-for 1h", "deleted")
	s.decode("delete docs --keep-for 2h", &deleted)
	require.Equal(s, 2*time.Hour, deleted.GetArchived().GetExpires().AsTime().Sub(deleted.GetArchived().GetDeleted().AsTime()))
	s.refused("delete docs --keep-for 1s", reasons.VolumeState)
	s.do("list --archived", "docs")
	s.do("purge docs", "Nothing was changed")
	require.Equal(s, before+4<<20, s.retained().GetArchiveBytes())

	s.do("undelete docs", "docs")
	s.do("delete docs", "deleted")
	s.do("purge docs --yes", "purged")
	s.refused("undelete docs", reasons.VolumeNotFound)
	s.awaitPurged()
	require.Equal(s, before, s.retained().GetArchiveBytes())
	s.checkNoLoss()
}
