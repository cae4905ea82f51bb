package bootconfig_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/services/platform/appliance/bootconfig"
)

func TestImportClearsSecretsInAnyEncoding(t *testing.T) {
	text, cfg := generated(t)

	for name, saved := range map[string]string{
		"Windows-1252":     "# K\xfcche\r\n" + strings.ReplaceAll(text, "\n", "\r\n"),
		"empty documents":  "---\n---\n" + text + "---\n",
		"typographic keys": strings.Replace(text, "password:", "“password”:", 1),
	} {
		t.Run(name, func(t *testing.T) {
			d := newDevice(t)
			d.put(bootconfig.File, saved)

			for range 2 {
				result := d.start()
				require.NoError(t, result.Rejected)
				require.NoError(t, result.Incomplete)
				require.Equal(t, cfg, d.config())
				d.requireClean(cfg)
			}
		})
	}
}

func TestStrictChecksSpareStoredConfiguration(t *testing.T) {
	text, _ := generated(t)
	text = strings.Replace(text, "/var/lib/antler/chunks", "/tmp/chunks", 1)

	d := newDevice(t)
	d.put(bootconfig.File, text)
	require.ErrorContains(t, d.start().Rejected, "node.chunks[0].path: /tmp/chunks is in memory")

	// An earlier release stored the same file.
	require.NoError(t, os.WriteFile(d.storedPath, []byte(text), 0o600))
	require.NoError(t, d.start().Rejected)
	require.Equal(t, "/tmp/chunks", d.config().Node.Chunks[0].Path)
}
