package bootconfig_test

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/api/config"
	"antler/api/config/gen"
	"antler/services/platform/appliance/bootconfig"
)

func newSecrets(t *testing.T) *gen.Secrets {
	t.Helper()

	secrets, err := gen.NewSecrets("home", now())
	require.NoError(t, err)

	return secrets
}

// nodeFile returns the file of the only node of a cluster.
func nodeFile(t *testing.T, secrets *gen.Secrets, name, floating string) string {
	t.Helper()

	files, err := gen.Generate(&gen.ClusterFile{Name: "home", Floating: []netip.Prefix{netip.MustParsePrefix(floating)}, Nodes: []gen.Node{{
		Name: name, Address: netip.MustParseAddr("192.168.1.11"), Roles: []config.Role{config.RoleMetadata, config.RoleChunkserver},
		Replica: config.Replica{Device: "/dev/sda1"}, Chunks: []config.ChunkStore{{Path: "/var/lib/antler/chunks"}},
	}}}, secrets, now())
	require.NoError(t, err)

	raw, err := yaml.Marshal(files.Nodes[0])
	require.NoError(t, err)

	return string(raw)
}

const floating = "192.168.1.10/24"

func configuredDevice(t *testing.T, secrets *gen.Secrets) *device {
	t.Helper()

	d := newDevice(t)
	d.put(bootconfig.File, nodeFile(t, secrets, "n1", floating))
	require.NoError(t, d.start().Rejected)

	return d
}

func TestFileOfAnotherNodeNeedsReset(t *testing.T) {
	secrets := newSecrets(t)

	for name, text := range map[string]string{"node": nodeFile(t, secrets, "n2", floating), "cluster": nodeFile(t, newSecrets(t), "n1", floating)} {
		t.Run(name, func(t *testing.T) {
			d := configuredDevice(t, secrets)
			before := d.config()
			d.put(bootconfig.File, text)
			d.put(bootconfig.ForceFile, "")

			require.ErrorContains(t, d.start().Rejected, "is for another node")
			require.Equal(t, before, d.config())
			require.Equal(t, text, d.get(bootconfig.File), "a reset needs the file with its secrets")
			require.Contains(t, d.get(bootconfig.StatusFile), "antler-reset.txt")
			require.Contains(t, d.get(bootconfig.StatusFile), "still contains secrets")

			// A reset erases the state partition.
			require.NoError(t, os.Remove(d.storedPath))
			require.NoError(t, d.start().Rejected)
		})
	}
}

func TestAnotherCAOrFloatingAddressNeedsForce(t *testing.T) {
	secrets, renewed := newSecrets(t), newSecrets(t)
	renewed.ID = secrets.ID

	for want, text := range map[string]string{
		"another CA":                        nodeFile(t, renewed, "n1", floating),
		"from 192.168.1.10 to 192.168.1.20": nodeFile(t, secrets, "n1", "192.168.1.20/24"),
	} {
		for _, force := range []string{bootconfig.ForceFile, "antler-force", "antler-force.txt.txt"} {
			d := configuredDevice(t, secrets)
			before := d.config()
			d.put(bootconfig.File, text)

			require.ErrorContains(t, d.start().Rejected, want)
			require.Equal(t, before, d.config())
			require.Contains(t, d.get(bootconfig.StatusFile), bootconfig.ForceFile)

			d.put(force, "")

			result := d.start()
			require.NoError(t, result.Rejected)
			require.NoError(t, result.Incomplete)
			require.NotEqual(t, before, d.config())
			require.NoFileExists(t, filepath.Join(d.boot, force))
			require.Zero(t, d.start())

			previous, err := config.LoadFile(d.storedPath+".previous", now())
			require.NoError(t, err)
			require.Equal(t, before, previous)
		}
	}
}

func TestRenewedCertificateNeedsNoForce(t *testing.T) {
	secrets := newSecrets(t)
	d := configuredDevice(t, secrets)
	before := d.config()
	d.put(bootconfig.File, nodeFile(t, secrets, "n1", floating))

	require.NoError(t, d.start().Rejected)
	require.NotEqual(t, before.PKI.Cert, d.config().PKI.Cert)
}

// The API has already asked for --force, and the reboot that follows must accept the card.
func TestReplaceChangesFloatingAddress(t *testing.T) {
	secrets := newSecrets(t)
	d := configuredDevice(t, secrets)

	require.NoError(t, bootconfig.Replace(d, []byte(nodeFile(t, secrets, "n1", "192.168.1.20/24")), d.storedPath, now(), func(*config.Config) string { return "" }))
	require.Zero(t, d.start())
	require.Equal(t, "192.168.1.20/24", d.config().Cluster.Floating[0].String())
}

func TestMisnamedFileIsReported(t *testing.T) {
	secrets := newSecrets(t)
	text := nodeFile(t, secrets, "n1", floating)

	withoutFile := configuredDevice(t, secrets)
	require.NoError(t, os.Remove(filepath.Join(withoutFile.boot, bootconfig.File)))

	for _, d := range []*device{newDevice(t), configuredDevice(t, secrets), withoutFile} {
		for _, name := range []string{"antler.yaml.txt", "n1.yaml", "ANTLER.YML", "antler", "n1.txt", "antler (1).yaml", "antler.conf"} {
			d.put(name, text)
			require.NoError(t, d.start().Incomplete)

			status := d.get(bootconfig.StatusFile)
			require.Contains(t, status, fmt.Sprintf("%q was ignored", name))
			require.Contains(t, status, "rename it to antler.yaml")
			require.Contains(t, status, "still contains secrets")
			require.Equal(t, text, d.get(name))

			require.NoError(t, os.Remove(filepath.Join(d.boot, name)))
			d.start()
			require.NotContains(t, d.get(bootconfig.StatusFile), "was ignored")
		}
	}
}

func TestOrdinaryFilesAreNotReported(t *testing.T) {
	d := configuredDevice(t, newSecrets(t))
	for _, name := range []string{"config.txt", "slots.env", "._antler.yaml", "antler-reset-refused.txt"} {
		d.put(name, "text")
	}

	d.writable = 0
	require.Zero(t, d.start())
	require.Zero(t, d.writable)
}

func TestStatusFileIsBoundedAndPrintable(t *testing.T) {
	d := newDevice(t)
	d.put(bootconfig.StatusFile, strings.Repeat("x", 2<<20))

	var keys strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&keys, "\"\\e[2Junknown%d\": 1\n", i)
	}

	d.put(bootconfig.File, keys.String())

	for i := range 100 {
		d.put(fmt.Sprintf("%s%d.yaml", strings.Repeat("n", 200), i), "")
	}

	result := d.start()
	require.Error(t, result.Rejected)
	require.Less(t, len(result.Rejected.Error()), 16<<10)
	require.NoError(t, bootconfig.ReportHardware(d, strings.Repeat("disk\n", 1<<16)))

	status := d.get(bootconfig.StatusFile)
	require.LessOrEqual(t, len(status), 48<<10)
	require.Contains(t, status, "Correct antler.yaml")
	require.NotContains(t, status, "\x1b")
}

func TestHardwareReportIsReplacedAndRemoved(t *testing.T) {
	d := configuredDevice(t, newSecrets(t))
	before := d.get(bootconfig.StatusFile)

	require.NoError(t, bootconfig.ReportHardware(d, "first\n"))
	require.NoError(t, bootconfig.ReportHardware(d, "second\n"))
	require.Equal(t, before+"\nThis machine does not match its configuration:\nsecond\n", d.get(bootconfig.StatusFile))

	require.NoError(t, bootconfig.ReportHardware(d, ""))
	require.Equal(t, before, d.get(bootconfig.StatusFile))
}
