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
	// A replica also shows the signature of its file system.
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
		record  marker
		consent string
		phase   resources.ReplicaPhase
		problem string
	}{
		{"missing", &fakeDevice{err: fs.ErrNotExist}, "", marker{}, "", resources.ReplicaPhaseMissing, "does not exist"},
		{"in use", &fakeDevice{err: syscall.EBUSY}, "", marker{}, "", resources.ReplicaPhaseRefused, "in use"},
		{"owned by the platform", &fakeDevice{err: &blockdev.TakenError{By: "is Talos's system disk"}}, drbdAndExt4, ours, "consent", resources.ReplicaPhaseRefused, "replica device /dev/vdb is Talos's system disk: set node.replica.device to another"},
		{"too small", &fakeDevice{size: config.MinReplicaSize - 1}, "", marker{}, "", resources.ReplicaPhaseRefused, "needs at least 128 MiB"},
		{"blank", &fakeDevice{}, noSignature, marker{}, "", resources.ReplicaPhaseBlank, ""},
		{"a file system", &fakeDevice{}, ext4Signature, marker{}, "consent", resources.ReplicaPhaseRefused, "ext4 (\"photos\") at 0x438: if it is not needed, run `antlerctl disk wipe -n NODE /dev/vdb`"},
		{"data without a signature", &fakeDevice{dirty: true}, noSignature, marker{}, "consent", resources.ReplicaPhaseRefused, "run `antlerctl disk wipe -n NODE /dev/vdb`"},
		{"own replica", &fakeDevice{dirty: true}, drbdSignature, ours, "consent", resources.ReplicaPhaseDown, ""},
		{"own replica with a file system", &fakeDevice{dirty: true}, drbdAndExt4, ours, "consent", resources.ReplicaPhaseDown, ""},
		{"own replica, consent unknown", &fakeDevice{dirty: true}, drbdAndExt4, ours, "", resources.ReplicaPhaseDown, ""},
		{"foreign replica", &fakeDevice{dirty: true}, drbdAndExt4, marker{}, "consent", resources.ReplicaPhaseRefused, "this installation did not create"},
		{"created for another cluster", &fakeDevice{dirty: true}, drbdSignature, ours, "other", resources.ReplicaPhaseRefused, "another cluster"},
		{"crash during creation", &fakeDevice{dirty: true}, noSignature, half, "consent", resources.ReplicaPhaseBlank, ""},
		{"crash just after creation", &fakeDevice{dirty: true}, drbdSignature, half, "consent", resources.ReplicaPhaseDown, ""},
		{"blank replacement disk", &fakeDevice{}, noSignature, ours, "consent", resources.ReplicaPhaseBlank, ""},
		{"blank disk, marker of another cluster", &fakeDevice{}, noSignature, ours, "other", resources.ReplicaPhaseBlank, ""},
		{"partly created for another cluster", &fakeDevice{dirty: true}, noSignature, half, "other", resources.ReplicaPhaseRefused, "data without a known signature"},
		{"used replacement disk", &fakeDevice{dirty: true}, ext4Signature, ours, "consent", resources.ReplicaPhaseRefused, "photos"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.device.size == 0 {
				c.device.size = config.MinReplicaSize
			}

			fake := newFakeDRBD(t)
			fake.wipefs = c.wipefs
			file := markerFile{filepath.Join(t.TempDir(), "replica.json")}

			if c.record.ConsentID != "" {
				require.NoError(t, file.write(c.record))
			}

			found, err := inspector{c.device, fake, file}.inspect(t.Context(), "/dev/vdb", c.consent)
			require.NoError(t, err)
			assert.Equal(t, c.phase, found.phase, found.problem)
			assert.Contains(t, found.problem, c.problem)
			assert.False(t, c.device.zeroed)
		})
	}
}

func TestInspectFailsOnCorruptMarker(t *testing.T) {
	path := filepath.Join(t.TempDir(), "replica.json")
	require.NoError(t, os.WriteFile(path, []byte(`{"consen`), 0o600))

	_, err := inspector{&fakeDevice{size: 1 << 30}, newFakeDRBD(t), markerFile{path}}.inspect(t.Context(), "/dev/vdb", "c")
	require.ErrorContains(t, err, "is corrupt")
}
