//go:build vm

package image

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestFlashToBlockDevice flashes a loop device, and checks that a mounted device is rejected and left unchanged.
func TestFlashToBlockDevice(t *testing.T) {
	report(t, "flash writes a block device, and rejects one that is in use")

	const size = 1 << 30

	dir := t.TempDir()
	backing := filepath.Join(dir, "card")
	f, err := os.Create(backing)
	require.NoError(t, err)
	require.NoError(t, f.Truncate(size))
	require.NoError(t, f.Close())

	card := strings.TrimSpace(run(t, "losetup", "--find", "--show", backing))

	t.Cleanup(func() { run(t, "losetup", "--detach", card) })

	flash(t, card)
	require.Contains(t, flashError(t, card), "--erase")
	flash(t, card, "--erase")

	mountPoint := filepath.Join(dir, "mounted")
	require.NoError(t, os.Mkdir(mountPoint, 0o755))
	run(t, "mkfs.ext4", "-q", "-F", card)
	run(t, "mount", card, mountPoint)

	t.Cleanup(func() { run(t, "umount", mountPoint) })

	precious := filepath.Join(mountPoint, "precious")
	require.NoError(t, os.WriteFile(precious, []byte("photos"), 0o600))
	require.Contains(t, flashError(t, card, "--erase"), mountPoint)

	text, err := os.ReadFile(precious)
	require.NoError(t, err)
	require.Equal(t, "photos", string(text))
}

// flash writes the image to the card, which must succeed.
func flash(t *testing.T, card string, more ...string) {
	t.Helper()

	var result struct {
		Target string `json:"target"`
		Bytes  int64  `json:"bytes"`
	}

	output := run(t, "build/bin/antlerctl", append([]string{"flash", "build/image/antler.img", card, "-o", "json"}, more...)...)
	require.NoError(t, json.Unmarshal([]byte(output), &result), output)
	require.Equal(t, card, result.Target)
	require.Positive(t, result.Bytes)
}

// flashError runs a flash that must fail and returns its output.
func flashError(t *testing.T, card string, more ...string) string {
	t.Helper()

	cmd := exec.Command("build/bin/antlerctl", append([]string{"flash", "build/image/antler.img", card}, more...)...)
	cmd.Dir = root
	out, err := cmd.CombinedOutput()
	require.Error(t, err, "%s", out)

	return string(out)
}
