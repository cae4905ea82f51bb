package command

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVolumeReleaseRequiresConfirmation(t *testing.T) {
	path := cluster(t)
	// n1 is down, so the request goes to another node.
	release := func(more ...string) (code int, out, errs string) {
		return run(t, t.Context(), "", append([]string{"-c", path, "volume", "release", "photos"}, more...)...)
	}

	code, out, errs := release("--node", "n1")
	require.Equal(t, exitOK, code, errs)
	require.Equal(t, `photos is attached to n1 (exclusive) since 2026-03-01T12:00:00Z.
The last contact with n1 was at 2026-03-01T12:00:00Z.
It stays attached to n9 (read-only) since 2026-03-01T12:00:00Z.

After the release another node may write to the volume at once, and n1 can keep writing for as
long as it runs. Two writers corrupt files. First make sure that n1 is powered off or has been reset.

Nothing was changed. To proceed:
  antlerctl volume release photos --node n1 --yes
`, out)

	code, out, errs = release("-n", "n1", "--yes")
	require.Equal(t, exitOK, code, errs)
	require.Equal(t, "photos is released from n1\nIt stays attached to n9 (read-only) since 2026-03-01T12:00:00Z.\n", out)

	code, out, errs = release("--node", "n3", "--yes")
	require.Equal(t, exitOK, code, errs)
	require.Equal(t, "n3 does not use photos: nothing to release\n", out)

	code, _, errs = release("--node", "n2", "--yes", "-o", "json")
	require.Equal(t, exitFailed, code)
	require.Contains(t, errs, `"reason":"NODE_ALIVE"`)

	code, out, errs = release("--node", "n2", "--force")
	require.Equal(t, exitOK, code, errs)
	require.True(t, strings.HasSuffix(out, "--node n2 --yes --force\n"), out)

	code, out, errs = release("--node", "n1", "-o", "json")
	require.Equal(t, exitOK, code, errs)
	require.Contains(t, out, `"done": false`)
	require.Contains(t, out, `"last_heard": "2026-03-01T12:00:00Z"`)

	code, _, errs = release("--yes")
	require.Equal(t, exitUsage, code)
	require.Contains(t, errs, "missing --node: use `antlerctl volume release NAME --node NODE [--yes]`")
}

func TestVolumeReleaseCompletesNodes(t *testing.T) {
	code, out, _ := run(t, t.Context(), "", "__complete", "-c", cluster(t), "volume", "release", "photos", "--node", "")
	require.Equal(t, exitOK, code)
	require.Contains(t, out, "n1\nn2\nn3\n")
}
