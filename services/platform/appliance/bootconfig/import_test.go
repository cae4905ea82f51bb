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

// device is a fake boot device: a boot partition and the stored configuration.
type device struct {
	t                *testing.T
	boot, storedPath string
	// writable counts the calls of MakeWritable, which returns remountErr.
	writable   int
	remountErr error
	// note is returned by the Note function.
	note string
}

func newDevice(t *testing.T) *device {
	t.Helper()

	return &device{t: t, boot: t.TempDir(), storedPath: filepath.Join(t.TempDir(), "config.yaml")}
}

func (d *device) Dir() string { return d.boot }

func (d *device) MakeWritable() error {
	d.writable++

	return d.remountErr
}

func (d *device) start() bootconfig.Result {
	return bootconfig.Import(d, d.storedPath, now(), func(*config.Config) string { return d.note })
}

func (d *device) put(name, text string) {
	d.t.Helper()
	require.NoError(d.t, os.WriteFile(filepath.Join(d.boot, name), []byte(text), 0o600))
}

func (d *device) get(name string) string {
	d.t.Helper()

	text, err := os.ReadFile(filepath.Join(d.boot, name))
	require.NoError(d.t, err)

	return string(text)
}

func (d *device) edit(from, to string) {
	d.t.Helper()
	text := d.get(bootconfig.File)
	require.Contains(d.t, text, from)
	d.put(bootconfig.File, strings.Replace(text, from, to, 1))
}

func (d *device) config() *config.Config {
	d.t.Helper()

	cfg, err := config.LoadFile(d.storedPath, now())
	require.NoError(d.t, err)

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
func (d *device) requireClean(cfg *config.Config) {
	d.t.Helper()

	entries, err := os.ReadDir(d.boot)
	require.NoError(d.t, err)

	for _, entry := range entries {
		text := d.get(entry.Name())
		require.NotContains(d.t, text, "PRIVATE KEY", entry.Name())

		for _, secret := range cfg.Secrets() {
			if *secret.Value == "" {
				require.Contains(d.t, []string{"node.k3s.registries", "node.k3s.config"}, secret.Path)

				continue
			}

			require.NotContains(d.t, text, *secret.Value, "%s in %s", secret.Path, entry.Name())
		}
	}
}

func TestFirstBootImportsAndClearsSecrets(t *testing.T) {
	d := newDevice(t)
	text, cfg := generated(t)
	d.put(bootconfig.File, text)

	result := d.start()
	require.NoError(t, result.Rejected)
	require.NoError(t, result.Incomplete)
	require.Contains(t, result.Message, "n1 of cluster home")

	require.Equal(t, cfg, d.config())
	d.requireClean(cfg)
	require.Contains(t, d.get(bootconfig.File), "# the one in the cellar")
	require.Contains(t, d.get(bootconfig.StatusFile), "antler.yaml was applied: this is node n1 of cluster home")

	info, err := os.Stat(d.storedPath)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode().Perm(), "the file contains keys")
}

func TestSecondBootWritesNothing(t *testing.T) {
	d := newDevice(t)
	text, _ := generated(t)
	d.put(bootconfig.File, text)
	d.start()

	before := d.get(bootconfig.File)
	d.writable = 0
	require.Equal(t, bootconfig.Result{}, d.start())
	require.Zero(t, d.writable)
	require.Equal(t, before, d.get(bootconfig.File))

	// An equivalent file written by the previous image is left unchanged, because that image may have to read it
	// again.
	storedPath, err := os.ReadFile(d.storedPath)
	require.NoError(t, err)

	storedPath = append([]byte("# written by the previous image\n"), storedPath...)
	require.NoError(t, os.WriteFile(d.storedPath, storedPath, 0o600))
	require.Equal(t, bootconfig.Result{}, d.start())

	now, err := os.ReadFile(d.storedPath)
	require.NoError(t, err)
	require.Equal(t, string(storedPath), string(now))
}

func TestEditedFileKeepsSecrets(t *testing.T) {
	d := newDevice(t)
	text, cfg := generated(t)
	d.put(bootconfig.File, text)
	d.start()

	d.edit("trashTime: 86400", "trashTime: 60")

	result := d.start()
	require.NoError(t, result.Rejected)
	require.NotEmpty(t, result.Message)

	cfg.Cluster.Storage.TrashTime = 60
	require.Equal(t, cfg, d.config())
}

// A hand-written file may use YAML merge keys.
func TestMergedSecretIsCleared(t *testing.T) {
	for _, merged := range []string{"<<: {password: %s}", "<<: [{name: home}, {password: %s}]"} {
		t.Run(merged, func(t *testing.T) {
			d := newDevice(t)
			text, cfg := generated(t)
			d.put(bootconfig.File, text)
			d.edit("    password: "+cfg.Cluster.Password+"\n", "    "+fmt.Sprintf(merged, cfg.Cluster.Password)+"\n")

			result := d.start()
			require.NoError(t, result.Rejected)
			require.NoError(t, result.Incomplete)
			require.Equal(t, cfg, d.config())
			d.requireClean(cfg)

			// The rewritten file can be imported again.
			d.edit("trashTime: 86400", "trashTime: 60")
			require.NoError(t, d.start().Rejected)
			require.Equal(t, cfg.Cluster.Password, d.config().Cluster.Password)
		})
	}
}

// YAML allows an alias cycle in a part of the file that the decoder never visits.
func TestImportToleratesAliasCycle(t *testing.T) {
	d := newDevice(t)
	text, cfg := generated(t)
	cfg.Node.K3s.Token = ""
	d.put(bootconfig.File, text)
	d.edit("    k3s:\n        role: server\n        token: a-token-of-k3s\n", "    <<: [{k3s: {role: server}}, {k3s: &a {<<: *a}}]\n")

	require.NoError(t, d.start().Rejected)
	require.Equal(t, cfg, d.config())
}

// The file left by a power cut is never validated, so it may contain anything.
func TestImportToleratesAliasCycleInLeftoverFile(t *testing.T) {
	d := newDevice(t)
	text, cfg := generated(t)
	d.put(bootconfig.File, text)
	d.start()

	require.NoError(t, os.Remove(filepath.Join(d.boot, bootconfig.File)))
	d.put("antler-taken.yaml", "cluster: &a {<<: *a}\n")

	require.NoError(t, d.start().Rejected)
	require.Equal(t, cfg, d.config())
}

func TestNullSecretStaysEmpty(t *testing.T) {
	d := newDevice(t)
	text, _ := generated(t)
	d.put(bootconfig.File, text)
	d.edit("token: a-token-of-k3s", "token: ~")

	for range 2 {
		require.NoError(t, d.start().Rejected)
		require.Empty(t, d.config().Node.K3s.Token)
	}
}

func TestSecretInCommentIsReported(t *testing.T) {
	d := newDevice(t)
	text, cfg := generated(t)
	d.put(bootconfig.File, text+"# it was "+cfg.Cluster.AdminPassword+" before\n")

	for range 2 { // reported at every boot until it is removed
		result := d.start()
		require.NoError(t, result.Rejected)
		require.ErrorContains(t, result.Incomplete, "a comment in antler.yaml still contains the value of cluster.adminPassword")
		require.Contains(t, d.get(bootconfig.StatusFile), "still contains the value of cluster.adminPassword")
		require.Equal(t, cfg, d.config(), "the configuration must still be applied")
	}

	d.edit("# it was "+cfg.Cluster.AdminPassword+" before\n", "")
	require.NoError(t, d.start().Incomplete)
	require.NotContains(t, d.get(bootconfig.StatusFile), "Note")
	d.requireClean(cfg)
}

func TestImportRejectsInvalidFile(t *testing.T) {
	for _, tc := range []struct {
		name string
		edit func(*device)
		want string
	}{
		{"unknown key", func(d *device) { d.edit("version: 1", "version: 1\ncolour: red") }, `unknown key "colour"`},
		{"not YAML", func(d *device) { d.put(bootconfig.File, "version: {") }, "line 1"},
		{"invalid value", func(d *device) { d.edit("copies: 1", "copies: 12") }, "cluster.storage.copies"},
		{"another node's certificate", func(d *device) { d.edit("name: n1\n    replica", "name: n2\n    replica") }, "node.name"},
		{"too large", func(d *device) { d.put(bootconfig.File, strings.Repeat("#", 2<<20)) }, "too large for a configuration"},
		{"empty", func(d *device) { d.put(bootconfig.File, "") }, "the file is empty"},
		{"no file", func(d *device) { require.NoError(d.t, os.Remove(filepath.Join(d.boot, bootconfig.File))) }, "never configured"},
		{"placeholders from another device", func(d *device) {
			other := newDevice(d.t)
			other.put(bootconfig.File, d.get(bootconfig.File))
			other.start()
			d.put(bootconfig.File, other.get(bootconfig.File))
		}, "pki.key: is (kept on the node), but this node has no stored value"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			d := newDevice(t)
			text, _ := generated(t)
			d.put(bootconfig.File, text)
			tc.edit(d)

			result := d.start()
			require.ErrorContains(t, result.Rejected, tc.want)
			require.NoError(t, result.Incomplete)
			require.Contains(t, d.get(bootconfig.StatusFile), tc.want, "the status file must contain the error")
			require.Contains(t, d.get(bootconfig.StatusFile), "stays idle until the error is fixed")
			require.NoFileExists(t, d.storedPath)

			d.put(bootconfig.File, text)
			require.NoError(t, d.start().Rejected, "the corrected file must be accepted")
			require.Contains(t, d.get(bootconfig.StatusFile), "was applied")
		})
	}
}

func TestInvalidEditKeepsPreviousConfiguration(t *testing.T) {
	d := newDevice(t)
	text, cfg := generated(t)
	d.put(bootconfig.File, text)
	d.start()
	d.edit("copies: 1", "copies: 12")

	require.ErrorContains(t, d.start().Rejected, "continues with its previous configuration")
	require.Equal(t, cfg, d.config())
	require.Contains(t, d.get(bootconfig.StatusFile), "continues with its previous configuration")

	d.writable = 0
	d.start()
	require.Zero(t, d.writable, "an unchanged status must not be rewritten")
}

func TestSecretsAreNotReusedForAnotherCluster(t *testing.T) {
	d := newDevice(t)
	text, cfg := generated(t)
	d.put(bootconfig.File, text)
	d.start()
	d.edit("id: "+cfg.Cluster.ID, "id: 5a3c6d3c-7f0e-4f5a-9b1e-0c8d5d6b7a11")

	require.ErrorContains(t, d.start().Rejected, "this node has no stored value")
	require.Equal(t, cfg, d.config())
}

func TestStatusFileShowsNoteWhileItApplies(t *testing.T) {
	d := newDevice(t)
	text, _ := generated(t)
	d.put(bootconfig.File, text)
	d.note = "node.k3s: not installed"
	require.NoError(t, d.start().Rejected)
	require.Contains(t, d.get(bootconfig.StatusFile), "was applied")
	require.Contains(t, d.get(bootconfig.StatusFile), "Note: node.k3s: not installed\n")

	d.writable = 0
	d.start()
	require.Zero(t, d.writable, "an unchanged status must not be rewritten")

	d.note = ""
	require.NoError(t, d.start().Incomplete)
	require.NotContains(t, d.get(bootconfig.StatusFile), "Note")
}

// A placeholder cannot be filled in for a secret that the node has never stored.
func TestPlaceholderWithoutStoredSecretIsRejected(t *testing.T) {
	d := newDevice(t)
	text, cfg := generated(t)
	d.put(bootconfig.File, strings.Replace(text, "a-token-of-k3s", `""`, 1))
	require.NoError(t, d.start().Rejected)

	d.edit(`token: ""`, `token: "`+bootconfig.SecretPlaceholder+`"`)
	require.ErrorContains(t, d.start().Rejected, "node.k3s.token: is (kept on the node), but this node has no stored value")

	d.edit(`token: "`+bootconfig.SecretPlaceholder+`"`, "token: a-token-of-k3s")
	require.NoError(t, d.start().Rejected)
	require.Equal(t, cfg, d.config())
	d.requireClean(cfg)
}

// The power may fail between any two steps of the import.
func TestImportRecoversFromPowerCut(t *testing.T) {
	text, cfg := generated(t)

	configured := func(t *testing.T) *device {
		d := newDevice(t)
		d.put(bootconfig.File, text)
		d.start()

		return d
	}

	for _, tc := range []struct {
		name string
		cut  func(*device)
	}{
		{"stored, secrets not yet removed", func(d *device) { d.put(bootconfig.File, text) }},
		{"renamed", func(d *device) {
			require.NoError(d.t, os.Remove(filepath.Join(d.boot, bootconfig.File)))
			d.put("antler-taken.yaml", text)
		}},
		{"written without secrets", func(d *device) { d.put("antler-taken.yaml", text) }},
		{"overwritten and not removed", func(d *device) { d.put("antler-taken.yaml", string(make([]byte, len(text)))) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			d := configured(t)
			tc.cut(d)

			result := d.start()
			require.NoError(t, result.Rejected)
			require.NoError(t, result.Incomplete)
			require.Equal(t, cfg, d.config())
			d.requireClean(cfg)
			require.NoFileExists(t, filepath.Join(d.boot, "antler-taken.yaml"))
			require.Contains(t, d.get(bootconfig.File), bootconfig.SecretPlaceholder)
			require.Equal(t, bootconfig.Result{}, d.start())
		})
	}
}

func TestReadOnlyBootPartitionIsReported(t *testing.T) {
	d := newDevice(t)
	text, cfg := generated(t)
	d.put(bootconfig.File, text)
	d.remountErr = errors.New("the lock switch is on")

	result := d.start()
	require.NoError(t, result.Rejected, "the configuration must still be applied")
	require.ErrorContains(t, result.Incomplete, "remove secrets from the boot partition: the lock switch is on")
	require.Equal(t, cfg, d.config())
	require.Equal(t, text, d.get(bootconfig.File))
}

func TestMissingFileKeepsStoredConfiguration(t *testing.T) {
	d := newDevice(t)
	text, cfg := generated(t)
	d.put(bootconfig.File, text)
	d.start()
	require.NoError(t, os.Remove(filepath.Join(d.boot, bootconfig.File)))

	require.Equal(t, bootconfig.Result{}, d.start())
	require.Equal(t, cfg, d.config())
}
