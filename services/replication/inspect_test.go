package replication

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/api/resources"
	"antler/services/host/blockdev"
)

const (
	noSignature   = `{"signatures": [ ]}`
	drbdSignature = `{"signatures": [{"device":"vda","offset":"0xffff03c","type":"drbd","uuid":"efe8a7af2a409629","label":null}]}`
	// What is on the replica shows through.
	drbdAndExt4 = `{"signatures": [{"device":"vda","offset":"0xffff03c","type":"drbd","uuid":"x","label":null},` +
		`{"device":"vda","offset":"0x438","type":"ext4","uuid":"y","label":"antler-meta"}]}`
	ext4Signature = `{"signatures": [{"device":"vda","offset":"0x438","type":"ext4","uuid":"y","label":"photos"}]}`
)

func TestInspect(t *testing.T) {
	ours := marker{ConsentID: "consent", Created: true}
	half := marker{ConsentID: "consent"}

	for _, c := range []struct {
		name    string
		device  *fakeDevice
		wipefs  string
		mark    marker
		consent string
		phase   resources.ReplicaPhase
		says    string
	}{
		{"missing", &fakeDevice{err: fs.ErrNotExist}, "", marker{}, "", resources.ReplicaPhaseMissing, "is not there"},
		{"in use", &fakeDevice{err: syscall.EBUSY}, "", marker{}, "", resources.ReplicaPhaseRefused, "in use"},
		{"somebody else's", &fakeDevice{err: &blockdev.TakenError{"is Talos's system disk"}}, drbdAndExt4, ours, "consent", resources.ReplicaPhaseRefused, "replica device /dev/vdb is Talos's system disk: name another"},
		{"too small", &fakeDevice{size: config.MinReplicaSize - 1}, "", marker{}, "", resources.ReplicaPhaseRefused, "128 MiB is the least"},
		{"blank", &fakeDevice{}, noSignature, marker{}, "", resources.ReplicaPhaseBlank, ""},
		{"a file system", &fakeDevice{}, ext4Signature, marker{}, "consent", resources.ReplicaPhaseRefused, `ext4 ("photos") at 0x438: if it is not needed, run "wipefs -a /dev/vdb"`},
		{"data without a signature", &fakeDevice{dirty: true}, noSignature, marker{}, "consent", resources.ReplicaPhaseRefused, "blkdiscard -z /dev/vdb"},
		{"ours", &fakeDevice{dirty: true}, drbdSignature, ours, "consent", resources.ReplicaPhaseDown, ""},
		{"ours with a file system", &fakeDevice{dirty: true}, drbdAndExt4, ours, "consent", resources.ReplicaPhaseDown, ""},
		{"ours, before the quorum is heard", &fakeDevice{dirty: true}, drbdAndExt4, ours, "", resources.ReplicaPhaseDown, ""},
		{"DRBD's, but not made here", &fakeDevice{dirty: true}, drbdAndExt4, marker{}, "consent", resources.ReplicaPhaseRefused, "this installation did not make"},
		{"made for another cluster", &fakeDevice{dirty: true}, drbdSignature, ours, "other", resources.ReplicaPhaseRefused, "another cluster"},
		{"a crash while it was made", &fakeDevice{dirty: true}, noSignature, half, "consent", resources.ReplicaPhaseBlank, ""},
		{"a crash just after it was made", &fakeDevice{dirty: true}, drbdSignature, half, "consent", resources.ReplicaPhaseDown, ""},
		{"a blank disk in place of ours", &fakeDevice{}, noSignature, ours, "consent", resources.ReplicaPhaseBlank, ""},
		{"a blank disk where another cluster's was", &fakeDevice{}, noSignature, ours, "other", resources.ReplicaPhaseBlank, ""},
		{"half made for another cluster", &fakeDevice{dirty: true}, noSignature, half, "other", resources.ReplicaPhaseRefused, "data without a known signature"},
		{"a used disk in place of ours", &fakeDevice{dirty: true}, ext4Signature, ours, "consent", resources.ReplicaPhaseRefused, "photos"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.device.size == 0 {
				c.device.size = config.MinReplicaSize
			}

			drbd := newFakeDRBD(t)
			drbd.wipefs = c.wipefs
			file := markerFile{filepath.Join(t.TempDir(), "replica.json")}

			if c.mark.ConsentID != "" {
				require.NoError(t, file.write(c.mark))
			}

			found, err := inspector{c.device, drbd, file}.inspect(t.Context(), "/dev/vdb", c.consent)
			require.NoError(t, err)
			assert.Equal(t, c.phase, found.phase, found.problem)
			assert.Contains(t, found.problem, c.says)
			assert.False(t, c.device.zeroed)
		})
	}
}

func TestADeviceThatIsTakenIsNotOpened(t *testing.T) {
	device := blockdev.Host{Taken: func(path string) string {
		return map[string]string{"/dev/vda": "is Talos's system disk"}[path]
	}}

	_, err := device.Size("/dev/vda")

	var taken *blockdev.TakenError

	require.ErrorAs(t, err, &taken)
	require.Equal(t, "is Talos's system disk", taken.By)

	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))

	_, err = device.Size(file)
	require.ErrorContains(t, err, "no block device", "what is free is looked at")
}

func TestADamagedMarkerStopsEverything(t *testing.T) {
	path := filepath.Join(t.TempDir(), "replica.json")
	require.NoError(t, os.WriteFile(path, []byte(`{"consen`), 0o600))

	_, err := inspector{&fakeDevice{size: 1 << 30}, newFakeDRBD(t), markerFile{path}}.inspect(t.Context(), "/dev/vdb", "c")
	require.ErrorContains(t, err, "is damaged")
}
