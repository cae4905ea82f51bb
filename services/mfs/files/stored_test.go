package files

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
)

// image returns a complete metadata file with placeholder content.
func image(version, id uint64) string {
	header := []byte("MFSM 2.0")
	header = binary.BigEndian.AppendUint64(header, version)
	header = binary.BigEndian.AppendUint64(header, id)

	return string(header) + "sections" + eofMark
}

func TestReadStored(t *testing.T) {
	for name, test := range map[string]struct {
		files map[string]string
		want  Stored
	}{
		"empty directory": {map[string]string{}, Stored{}},
		"a new master":    {map[string]string{"metadata.mfs": Empty}, Stored{New: true}},
		"a clean stop":    {map[string]string{"metadata.mfs": image(42, 7)}, Stored{Version: 42, ID: 7}},
		"a torn dump":     {map[string]string{"metadata.mfs": image(42, 7)[:30]}, Stored{}},
		"a foreign file":  {map[string]string{"metadata.mfs": "unrelated content that is long enough to be read as a header"}, Stored{}},
		"a crash": {
			map[string]string{"metadata.mfs.back": image(42, 7), "changelog.0.mfs": "42: 1|A\n43: 1|B\n", "changelog.1.mfs": "41: 1|C\n"},
			Stored{Version: 44, ID: 7},
		},
		"a crash after a long change": {
			map[string]string{"metadata.mfs.back": image(42, 7), "changelog.0.mfs": "42: 1|A\n43: 1|" + strings.Repeat("B", 190_000) + "\n"},
			Stored{Version: 44, ID: 7},
		},
		"a crash in mid-line": {
			map[string]string{"metadata.mfs.back": image(42, 7), "changelog.0.mfs": "42: 1|A\n43: 1|"},
			Stored{Version: 43, ID: 7},
		},
		"a crash after a rotation": {
			map[string]string{"metadata.mfs.back": image(42, 7), "changelog.0.mfs": "", "changelog.1.mfs": "42: 1|A\n"},
			Stored{Version: 43, ID: 7},
		},
		"a crash before the first dump": {
			map[string]string{"metadata.mfs": Empty, "changelog.0.mfs": "1: 1|SETMETAID(7)\n2: 1|A\n"},
			Stored{New: true, Version: 3},
		},
		"an interrupted save": {
			map[string]string{"metadata.mfs.back": image(42, 7), "metadata.mfs.back.tmp": image(60, 7)[:40], "changelog.0.mfs": "42: 1|A\n43: 1|B\n"},
			Stored{Version: 44, ID: 7},
		},
		"a changelog is missing in the middle": {
			map[string]string{
				"metadata.mfs.back": image(42, 7), "changelog.0.mfs": "60: 1|A\n", "changelog.1.mfs": "",
				"changelog.3.mfs": "41: 1|A\n42: 1|B\n", "changelog.10.mfs": "1: 1|A\n",
			},
			Stored{Version: 43, ID: 7, Problem: "the changes 43 to 59 are missing, so later changes cannot be applied"},
		},
		"the changelog after the last dump is missing": {
			map[string]string{"metadata.mfs.back": image(42, 7), "changelog.0.mfs": "60: 1|A\n"},
			Stored{Version: 42, ID: 7, Problem: "the changes 42 to 59 are missing, so later changes cannot be applied"},
		},
		"changes older than the dump may be missing": {
			map[string]string{"metadata.mfs.back": image(42, 7), "changelog.0.mfs": "", "changelog.2.mfs": "30: 1|A\n", "changelog.4.mfs": "1: 1|A\n"},
			Stored{Version: 42, ID: 7},
		},
		"changelogs without any metadata": {map[string]string{"metadata.mfs": image(42, 7)[:30], "changelog.0.mfs": "42: 1|A\n"}, Stored{}},
		"a dump of another file system": {
			map[string]string{"metadata.mfs.back": image(42, 7), "metadata.mfs.old": image(50, 8)},
			Stored{Version: 50, ID: 8, Problem: "metadata.mfs.back and metadata.mfs.old belong to different file systems"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for file, content := range test.files {
				require.NoError(t, os.WriteFile(filepath.Join(dir, file), []byte(content), 0o600))
			}

			for _, fullScan := range []bool{false, true} {
				stored, err := ReadStored(dir, fullScan)

				require.NoError(t, err)
				require.Equal(t, test.want, stored)
			}
		})
	}
}

func TestReadStoredWithGapInChangelog(t *testing.T) {
	dir := t.TempDir()
	for file, content := range map[string]string{"metadata.mfs.back": image(42, 7), "changelog.0.mfs": "42: 1|A\n44: 1|B\n"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, file), []byte(content), 0o600))
	}

	stored, err := ReadStored(dir, false)
	require.NoError(t, err)
	require.Equal(t, Stored{Version: 45, ID: 7}, stored, "the quick scan leaves gaps within a changelog for mfsmaster to detect")

	stored, err = ReadStored(dir, true)
	require.NoError(t, err)
	require.Equal(t, Stored{Version: 43, ID: 7, Problem: "the changes 43 to 43 are missing, so later changes cannot be applied"}, stored)
}

func TestCutTornChange(t *testing.T) {
	for content, want := range map[string]string{
		"":                     "",
		"1: 1|A\n":             "1: 1|A\n",
		"1: 1|A\n2: 1|B":       "1: 1|A\n",
		"1: 1|A\n2":            "1: 1|A\n",
		"torn before any line": "",
		// Lines as long as those that set a large extended attribute.
		"1: 1|" + strings.Repeat("A", 190_000) + "\n2: 1|" + strings.Repeat("B", 190_000): "1: 1|" + strings.Repeat("A", 190_000) + "\n",
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "changelog.0.mfs")
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		require.NoError(t, MakeJournal(dir))

		cut, err := CutTornChange(dir)
		require.NoError(t, err)

		left, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, want, string(left))
		require.Equal(t, int64(len(content)-len(want)), cut)

		_, err = os.Stat(filepath.Join(dir, Journal))
		require.Equal(t, cut == 0, err == nil, "the journal is retired exactly if %q had a torn line", content)
	}
}

func TestLastTime(t *testing.T) {
	dir := t.TempDir()

	at, err := LastTime(dir)
	require.NoError(t, err)
	require.True(t, at.IsZero())

	for name, content := range map[string]string{
		"changelog.0.mfs": "42: 1795402287|A\n43: 1795402299|B\n44: 1795409999|tor", "changelog.1.mfs": "41: 1795405555|C\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}

	at, err = LastTime(dir)
	require.NoError(t, err)
	require.Equal(t, time.Unix(1795405555, 0), at, "the clock was ahead, and chunks may stay locked until that time")
}

func TestMetaloggerProgress(t *testing.T) {
	dir := t.TempDir()

	version, at, err := MetaloggerProgress(dir)
	require.NoError(t, err)
	require.Zero(t, version)
	require.True(t, at.IsZero())

	for name, content := range map[string]string{
		"changelog_ml_back.0.mfs": "40: 1795402280|A\n41: 1795402281|B\n", "changelog_ml.0.mfs": "42: 1795402287|A\n43: 17954",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}

	version, at, err = MetaloggerProgress(dir)
	require.NoError(t, err)
	require.EqualValues(t, 43, version)
	require.Equal(t, time.Unix(1795402287, 0), at)
}

// Clients wait for these steps, and the node that takes over has none of the changelogs cached.
func TestOldCompleteChangelogsAreNotRead(t *testing.T) {
	dir, hour := t.TempDir(), []byte(changes(1, 20_000))

	for age := range 168 {
		require.NoError(t, os.WriteFile(filepath.Join(dir, fmt.Sprintf("changelog.%d.mfs", age)), hour, 0o600))
	}

	read := func() uint64 {
		self, err := procfs.Self()
		require.NoError(t, err)

		counts, err := self.IO()
		if err != nil {
			t.Skipf("this kernel has no I/O accounting: %v", err)
		}

		return counts.RChar
	}

	require.NoError(t, os.WriteFile(filepath.Join(dir, "metadata.mfs.back"), []byte(metadataFile(20_001, 99)), 0o600))

	for step, take := range map[string]func() (any, error){
		"every start":                func() (any, error) { return CutTornChange(dir) },
		"start after a failed start": func() (any, error) { return ReadStored(dir, true) },
	} {
		before := read()
		_, err := take()
		require.NoError(t, err, step)
		require.Less(t, read()-before, uint64(len(hour)), step)
	}
}

func TestChangedSince(t *testing.T) {
	for name, c := range map[string]struct {
		changelog string
		since     uint64
		want      bool
	}{
		"only idle changes":         {"41: 1|CREATE(1,a)\n42: 1|IDLE()\n43: 1|IDLE()\n", 42, false},
		"no new changes":            {"41: 1|CREATE(1,a)\n", 42, false},
		"a real change":             {"41: 1|IDLE()\n42: 1|IDLE()\n43: 1|CREATE(1,IDLE())\n44: 1|IDLE()\n", 42, true},
		"a change at the version":   {"41: 1|CREATE(1,a)\n42: 1|IDLE()\n", 41, true},
		"rotated at the version":    {"42: 1|IDLE()\n", 42, false},
		"rotated after the version": {"43: 1|IDLE()\n", 42, true},
		"empty changelog":           {"", 42, true},
		"torn last line":            {"41: 1|A()\n42: 1|IDLE()\n43: 1|CRE", 42, false},

		"tail begins within a version number": {"41: 1|A()\n43: 1|IDLE()\n" + strings.Repeat("\n", tailSize-len("3: 1|IDLE()\n")), 41, true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			require.NoError(t, os.WriteFile(filepath.Join(dir, "changelog.0.mfs"), []byte(c.changelog), 0o600))

			changed, err := ChangedSince(dir, c.since)
			require.NoError(t, err)
			require.Equal(t, c.want, changed)
		})
	}
}
