package authority_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/authority"
)

// A voter with a corrupt store does not vote and reports why. The other voters continue.
func TestCorruptStoreDisablesOnlyItsVoter(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()
	// Wait until the leadership has moved before stopping n2, or the test would have to wait for that later.
	c.await("n3", "n1 is not the leader", func(s resources.AuthorityStatusSpec) bool { return s.Leader != "" && s.Leader != "n1" })
	c.nodes["n2"].stop()

	dir := c.nodes["n2"].config.Dir
	log := filepath.Join(dir, "raft.db")
	good := readFiles(t, dir)

	for _, damage := range []struct {
		name string
		do   func() error
		want string
	}{
		{"garbage", func() error { return os.WriteFile(log, []byte("no log at all"), 0o600) }, "raft.db"},
		{"zeros", func() error { return os.WriteFile(log, make([]byte, len(good[log])), 0o600) }, "raft.db"},
		// bbolt doubles the file before it needs the new half, which may therefore be empty.
		{"truncated to a quarter", func() error { return os.Truncate(log, int64(len(good[log])/4)) }, "raft.db"},
		{"truncated to the meta pages", func() error { return os.Truncate(log, 8192) }, "raft.db"},
		{"pages overwritten", func() error { return overwrite(log, 2*4096, 16*4096) }, "the store is corrupt"},
		{"emptied", func() error { return os.Truncate(log, 0) }, "its Raft log is empty"},
		{"log missing", func() error { return os.Remove(log) }, "its Raft log is empty"},
		{"identity missing", func() error { return os.Remove(filepath.Join(dir, "identity.json")) }, "identity.json is missing"},
		{"identity truncated", func() error { return os.Truncate(filepath.Join(dir, "identity.json"), 9) }, "identity.json"},
		{"directory missing", func() error { return os.RemoveAll(dir) }, "store is not the one with which it voted"},
		{"store of another cluster", func() error { return otherCluster(dir, good) }, "belongs to cluster"},
	} {
		t.Run(damage.name, func(t *testing.T) {
			c.t = t

			require.NoError(t, damage.do())
			c.start(up, "n2")

			s := c.await("n2", "reports that it does not vote", func(s resources.AuthorityStatusSpec) bool { return s.Error != "" })
			require.Contains(t, s.Error, damage.want)
			require.False(t, s.Voting)

			// It is still a member in every other respect.
			c.await("n2", "knows the holder", func(s resources.AuthorityStatusSpec) bool { return s.HaveQuorum && s.Holder == "n1" })
			c.nodes["n2"].stop()
			restore(t, dir, good)
		})
	}

	c.t = t

	c.start(up, "n2")
	c.await("n2", "votes again with its own store", func(s resources.AuthorityStatusSpec) bool { return s.Voting && s.HaveQuorum })
	require.NoError(t, c.nodes["n1"].Outdate(c.ctx(), "n2"))
}

// The quorum cannot distinguish two nodes with the same name, and both could serve.
func TestAnotherNodesStoreIsRefused(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()
	c.nodes["n2"].stop()

	config := c.nodes["n2"].config
	config.Self = "n3"

	_, err := authority.New(config)
	require.ErrorContains(t, err, "belongs to node n2, not to n3")
}

func TestCorruptCommandIsDetected(t *testing.T) {
	t.Parallel()

	c := newCluster(t)
	c.formed()
	c.await("n2", "has the grant", func(s resources.AuthorityStatusSpec) bool { return s.Formatted })
	c.nodes["n2"].stop()

	log := filepath.Join(c.nodes["n2"].config.Dir, "raft.db")
	raw, err := os.ReadFile(log)
	require.NoError(t, err)

	// Corrupt every copy of the first grant, whether live or in a freed page.
	changed := false

	for i := range raw {
		if string(raw[i:min(i+len(grantText), len(raw))]) == grantText {
			raw[i+len(grantText)-1] ^= 1
			changed = true
		}
	}

	require.True(t, changed, "no grant in the log")
	require.NoError(t, os.WriteFile(log, raw, 0o600))
	c.start(up, "n2")

	s := c.await("n2", "reports that it does not vote", func(s resources.AuthorityStatusSpec) bool { return s.Error != "" })
	require.Contains(t, s.Error, "checksum")
}

const grantText = `"kind":"grant"`

func readFiles(t *testing.T, dir string) map[string][]byte {
	t.Helper()

	files := map[string][]byte{}

	for _, name := range []string{"raft.db", "identity.json"} {
		path := filepath.Join(dir, name)
		raw, err := os.ReadFile(path)
		require.NoError(t, err)

		files[path] = raw
	}

	return files
}

func restore(t *testing.T, dir string, files map[string][]byte) {
	t.Helper()
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "snapshots"), 0o700))

	for path, raw := range files {
		require.NoError(t, os.WriteFile(path, raw, 0o600))
	}
}

func overwrite(path string, from, to int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}

	garbage := make([]byte, to-from)
	for i := range garbage {
		garbage[i] = byte(i * 31)
	}

	if _, err := f.WriteAt(garbage, from); err != nil {
		return err
	}

	return f.Close()
}

func otherCluster(dir string, files map[string][]byte) error {
	path := filepath.Join(dir, "identity.json")
	raw := string(files[path])

	return os.WriteFile(path, []byte(strings.Replace(raw, `"clusterID": "k"`, `"clusterID": "other"`, 1)), 0o600)
}
