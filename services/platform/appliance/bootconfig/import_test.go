package bootconfig_test

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/api/config"
	"antler/api/config/gen"
	"antler/services/platform/appliance/bootconfig"
)

func now() time.Time { return time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC) }

// card is a fake boot device: a boot partition and the stored configuration.
type card struct {
	t                *testing.T
	boot, storedPath string
	// writable counts the calls of MakeWritable, which returns remountErr.
	writable   int
	remountErr error
	// note is returned by the Note function.
	note string
}

func newCard(t *testing.T) *card {
	t.Helper()

	return &card{t: t, boot: t.TempDir(), storedPath: filepath.Join(t.TempDir(), "config.yaml")}
}

func (c *card) Dir() string { return c.boot }

func (c *card) MakeWritable() error {
	c.writable++

	return c.remountErr
}

func (c *card) start() bootconfig.Result {
	return bootconfig.Import(c, c.storedPath, now(), func(*config.Config) string { return c.note })
}

func (c *card) put(name, text string) {
	c.t.Helper()
	require.NoError(c.t, os.WriteFile(filepath.Join(c.boot, name), []byte(text), 0o600))
}

func (c *card) get(name string) string {
	c.t.Helper()

	text, err := os.ReadFile(filepath.Join(c.boot, name))
	require.NoError(c.t, err)

	return string(text)
}

func (c *card) edit(from, to string) {
	c.t.Helper()
	text := c.get(bootconfig.File)
	require.Contains(c.t, text, from)
	c.put(bootconfig.File, strings.Replace(text, from, to, 1))
}

func (c *card) config() *config.Config {
	c.t.Helper()

	cfg, err := config.LoadFile(c.storedPath, now())
	require.NoError(c.t, err)

	return cfg
}

// generated returns a node's file as `antlerctl gen config` generates it, with an added comment.
func generated(t *testing.T) (string, *config.Config) {
	t.Helper()

	secrets, err := gen.NewSecrets("home", now())
	require.NoError(t, err)

	files, err := gen.Generate(&gen.ClusterFile{Name: "home", Floating: []netip.Prefix{netip.MustParsePrefix("192.168.1.10/24")}, Nodes: []gen.Node{{
		Name: "n1", Address: netip.MustParseAddr("192.168.1.11"), Roles: []config.Role{config.RoleMetadata, config.RoleChunkserver},
		Replica: config.Replica{Device: "/dev/sda1"}, Chunks: []config.ChunkStore{{Path: "/var/lib/antler/chunks"}},
		K3s:     config.K3s{Role: config.K3sServer, Token: "a-token-of-k3s"},
		Network: config.Network{DHCP: true, DNS: []netip.Addr{netip.MustParseAddr("192.168.1.1")}},
	}}}, secrets, now())
	require.NoError(t, err)

	raw, err := yaml.Marshal(files.Nodes[0])
	require.NoError(t, err)

	cfg, err := config.Load(raw)
	require.NoError(t, err)

	return "# the one in the cellar\n" + string(raw), cfg
}

// requireClean fails if any file on the boot partition contains a secret.
func (c *card) requireClean(cfg *config.Config) {
	c.t.Helper()

	entries, err := os.ReadDir(c.boot)
	require.NoError(c.t, err)

	for _, entry := range entries {
		text := c.get(entry.Name())
		require.NotContains(c.t, text, "PRIVATE KEY", entry.Name())

		for _, secret := range cfg.Secrets() {
			require.NotEmpty(c.t, *secret.Value, secret.Path)
			require.NotContains(c.t, text, *secret.Value, "%s in %s", secret.Path, entry.Name())
		}
	}
}

func TestFirstBootImportsAndClearsSecrets(t *testing.T) {
	c := newCard(t)
	text, cfg := generated(t)
	c.put(bootconfig.File, text)

	result := c.start()
	require.NoError(t, result.Rejected)
	require.NoError(t, result.Incomplete)
	require.Contains(t, result.Message, "n1 of cluster home")

	require.Equal(t, cfg, c.config())
	c.requireClean(cfg)
	require.Contains(t, c.get(bootconfig.File), "# the one in the cellar")
	require.Contains(t, c.get(bootconfig.StatusFile), "antler.yaml was applied: this is node n1 of cluster home")

	info, err := os.Stat(c.storedPath)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode().Perm(), "the file contains keys")
}

func TestSecondBootWritesNothing(t *testing.T) {
	c := newCard(t)
	text, _ := generated(t)
	c.put(bootconfig.File, text)
	c.start()

	before := c.get(bootconfig.File)
	c.writable = 0
	require.Equal(t, bootconfig.Result{}, c.start())
	require.Zero(t, c.writable)
	require.Equal(t, before, c.get(bootconfig.File))

	// An equivalent file written by the previous image is left unchanged, because that image may have to read it
	// again.
	storedPath, err := os.ReadFile(c.storedPath)
	require.NoError(t, err)

	storedPath = append([]byte("# written by the previous image\n"), storedPath...)
	require.NoError(t, os.WriteFile(c.storedPath, storedPath, 0o600))
	require.Equal(t, bootconfig.Result{}, c.start())

	now, err := os.ReadFile(c.storedPath)
	require.NoError(t, err)
	require.Equal(t, string(storedPath), string(now))
}

func TestEditedFileKeepsSecrets(t *testing.T) {
	c := newCard(t)
	text, cfg := generated(t)
	c.put(bootconfig.File, text)
	c.start()

	c.edit("trashTime: 86400", "trashTime: 60")

	result := c.start()
	require.NoError(t, result.Rejected)
	require.NotEmpty(t, result.Message)

	cfg.Cluster.Storage.TrashTime = 60
	require.Equal(t, cfg, c.config())
}

// A hand-written file may use YAML merge keys.
func TestMergedSecretIsCleared(t *testing.T) {
	for _, merged := range []string{"<<: {password: %s}", "<<: [{name: home}, {password: %s}]"} {
		t.Run(merged, func(t *testing.T) {
			c := newCard(t)
			text, cfg := generated(t)
			c.put(bootconfig.File, text)
			c.edit("    password: "+cfg.Cluster.Password+"\n", "    "+fmt.Sprintf(merged, cfg.Cluster.Password)+"\n")

			result := c.start()
			require.NoError(t, result.Rejected)
			require.NoError(t, result.Incomplete)
			require.Equal(t, cfg, c.config())
			c.requireClean(cfg)

			// The rewritten file can be imported again.
			c.edit("trashTime: 86400", "trashTime: 60")
			require.NoError(t, c.start().Rejected)
			require.Equal(t, cfg.Cluster.Password, c.config().Cluster.Password)
		})
	}
}

// YAML allows an alias cycle in a part of the file that the decoder never visits.
func TestImportToleratesAliasCycle(t *testing.T) {
	c := newCard(t)
	text, cfg := generated(t)
	cfg.Node.K3s.Token = ""
	c.put(bootconfig.File, text)
	c.edit("    k3s:\n        role: server\n        token: a-token-of-k3s\n", "    <<: [{k3s: {role: server}}, {k3s: &a {<<: *a}}]\n")

	require.NoError(t, c.start().Rejected)
	require.Equal(t, cfg, c.config())
}

// The file left by a power cut is never validated, so it may contain anything.
func TestImportToleratesAliasCycleInLeftoverFile(t *testing.T) {
	c := newCard(t)
	text, cfg := generated(t)
	c.put(bootconfig.File, text)
	c.start()

	require.NoError(t, os.Remove(filepath.Join(c.boot, bootconfig.File)))
	c.put("antler-taken.yaml", "cluster: &a {<<: *a}\n")

	require.NoError(t, c.start().Rejected)
	require.Equal(t, cfg, c.config())
}

func TestNullSecretStaysEmpty(t *testing.T) {
	c := newCard(t)
	text, _ := generated(t)
	c.put(bootconfig.File, text)
	c.edit("token: a-token-of-k3s", "token: ~")

	for range 2 {
		require.NoError(t, c.start().Rejected)
		require.Empty(t, c.config().Node.K3s.Token)
	}
}

func TestSecretInCommentIsReported(t *testing.T) {
	c := newCard(t)
	text, cfg := generated(t)
	c.put(bootconfig.File, text+"# it was "+cfg.Cluster.AdminPassword+" before\n")

	for range 2 { // reported at every boot until it is removed
		result := c.start()
		require.NoError(t, result.Rejected)
		require.ErrorContains(t, result.Incomplete, "a comment in antler.yaml still contains the value of cluster.adminPassword")
		require.Contains(t, c.get(bootconfig.StatusFile), "still contains the value of cluster.adminPassword")
		require.Equal(t, cfg, c.config(), "the configuration must still be applied")
	}

	c.edit("# it was "+cfg.Cluster.AdminPassword+" before\n", "")
	require.NoError(t, c.start().Incomplete)
	require.NotContains(t, c.get(bootconfig.StatusFile), "Note")
	c.requireClean(cfg)
}

func TestImportRejectsInvalidFile(t *testing.T) {
	for _, tc := range []struct {
		name string
		edit func(*card)
		want string
	}{
		{"unknown key", func(c *card) { c.edit("version: 1", "version: 1\ncolour: red") }, `unknown key "colour"`},
		{"not YAML", func(c *card) { c.put(bootconfig.File, "version: {") }, "line 1"},
		{"invalid value", func(c *card) { c.edit("copies: 1", "copies: 12") }, "cluster.storage.copies"},
		{"another node's certificate", func(c *card) { c.edit("name: n1\n    replica", "name: n2\n    replica") }, "node.name"},
		{"too large", func(c *card) { c.put(bootconfig.File, strings.Repeat("#", 2<<20)) }, "too large for a configuration"},
		{"empty", func(c *card) { c.put(bootconfig.File, "") }, "the file is empty"},
		{"no file", func(c *card) { require.NoError(c.t, os.Remove(filepath.Join(c.boot, bootconfig.File))) }, "never configured"},
		{"placeholders from another device", func(c *card) {
			other := newCard(c.t)
			other.put(bootconfig.File, c.get(bootconfig.File))
			other.start()
			c.put(bootconfig.File, other.get(bootconfig.File))
		}, "pki.key: is (kept on the node), but this node has no stored value"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCard(t)
			text, _ := generated(t)
			c.put(bootconfig.File, text)
			tc.edit(c)

			result := c.start()
			require.ErrorContains(t, result.Rejected, tc.want)
			require.NoError(t, result.Incomplete)
			require.Contains(t, c.get(bootconfig.StatusFile), tc.want, "the status file must contain the error")
			require.Contains(t, c.get(bootconfig.StatusFile), "stays idle until the error is fixed")
			require.NoFileExists(t, c.storedPath)

			c.put(bootconfig.File, text)
			require.NoError(t, c.start().Rejected, "the corrected file must be accepted")
			require.Contains(t, c.get(bootconfig.StatusFile), "was applied")
		})
	}
}

func TestInvalidEditKeepsPreviousConfiguration(t *testing.T) {
	c := newCard(t)
	text, cfg := generated(t)
	c.put(bootconfig.File, text)
	c.start()
	c.edit("copies: 1", "copies: 12")

	require.ErrorContains(t, c.start().Rejected, "continues with its previous configuration")
	require.Equal(t, cfg, c.config())
	require.Contains(t, c.get(bootconfig.StatusFile), "continues with its previous configuration")

	c.writable = 0
	c.start()
	require.Zero(t, c.writable, "an unchanged status must not be rewritten")
}

func TestSecretsAreNotReusedForAnotherCluster(t *testing.T) {
	c := newCard(t)
	text, cfg := generated(t)
	c.put(bootconfig.File, text)
	c.start()
	c.edit("id: "+cfg.Cluster.ID, "id: 5a3c6d3c-7f0e-4f5a-9b1e-0c8d5d6b7a11")

	require.ErrorContains(t, c.start().Rejected, "this node has no stored value")
	require.Equal(t, cfg, c.config())
}

func TestStatusFileShowsNoteWhileItApplies(t *testing.T) {
	c := newCard(t)
	text, _ := generated(t)
	c.put(bootconfig.File, text)
	c.note = "node.k3s: not installed"
	require.NoError(t, c.start().Rejected)
	require.Contains(t, c.get(bootconfig.StatusFile), "was applied")
	require.Contains(t, c.get(bootconfig.StatusFile), "Note: node.k3s: not installed\n")

	c.writable = 0
	c.start()
	require.Zero(t, c.writable, "an unchanged status must not be rewritten")

	c.note = ""
	require.NoError(t, c.start().Incomplete)
	require.NotContains(t, c.get(bootconfig.StatusFile), "Note")
}

// A placeholder cannot be filled in for a secret that the node has never stored.
func TestPlaceholderWithoutStoredSecretIsRejected(t *testing.T) {
	c := newCard(t)
	text, cfg := generated(t)
	c.put(bootconfig.File, strings.Replace(text, "a-token-of-k3s", `""`, 1))
	require.NoError(t, c.start().Rejected)

	c.edit(`token: ""`, `token: "`+bootconfig.Kept+`"`)
	require.ErrorContains(t, c.start().Rejected, "node.k3s.token: is (kept on the node), but this node has no stored value")

	c.edit(`token: "`+bootconfig.Kept+`"`, "token: a-token-of-k3s")
	require.NoError(t, c.start().Rejected)
	require.Equal(t, cfg, c.config())
	c.requireClean(cfg)
}

// The power may fail between any two steps of the import.
func TestImportRecoversFromPowerCut(t *testing.T) {
	text, cfg := generated(t)

	configured := func(t *testing.T) *card {
		c := newCard(t)
		c.put(bootconfig.File, text)
		c.start()

		return c
	}

	for _, tc := range []struct {
		name string
		cut  func(*card)
	}{
		{"stored, secrets not yet removed", func(c *card) { c.put(bootconfig.File, text) }},
		{"renamed", func(c *card) {
			require.NoError(c.t, os.Remove(filepath.Join(c.boot, bootconfig.File)))
			c.put("antler-taken.yaml", text)
		}},
		{"written without secrets", func(c *card) { c.put("antler-taken.yaml", text) }},
		{"overwritten and not removed", func(c *card) { c.put("antler-taken.yaml", string(make([]byte, len(text)))) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := configured(t)
			tc.cut(c)

			result := c.start()
			require.NoError(t, result.Rejected)
			require.NoError(t, result.Incomplete)
			require.Equal(t, cfg, c.config())
			c.requireClean(cfg)
			require.NoFileExists(t, filepath.Join(c.boot, "antler-taken.yaml"))
			require.Contains(t, c.get(bootconfig.File), bootconfig.Kept)
			require.Equal(t, bootconfig.Result{}, c.start())
		})
	}
}

func TestReadOnlyBootPartitionIsReported(t *testing.T) {
	c := newCard(t)
	text, cfg := generated(t)
	c.put(bootconfig.File, text)
	c.remountErr = errors.New("the lock switch is on")

	result := c.start()
	require.NoError(t, result.Rejected, "the configuration must still be applied")
	require.ErrorContains(t, result.Incomplete, "remove secrets from the boot partition: the lock switch is on")
	require.Equal(t, cfg, c.config())
	require.Equal(t, text, c.get(bootconfig.File))
}

func TestMissingFileKeepsStoredConfiguration(t *testing.T) {
	c := newCard(t)
	text, cfg := generated(t)
	c.put(bootconfig.File, text)
	c.start()
	require.NoError(t, os.Remove(filepath.Join(c.boot, bootconfig.File)))

	require.Equal(t, bootconfig.Result{}, c.start())
	require.Equal(t, cfg, c.config())
}
