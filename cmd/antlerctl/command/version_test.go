package command

import (
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBuildCommit(t *testing.T) {
	const placeholder = "$Format:%H$\n"

	stamp := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{{Key: "vcs.revision", Value: "ccc"}, {Key: "vcs.modified", Value: modified}}
	}

	require.Equal(t, "aaa", buildCommit("aaa\r\n", "bbb", stamp("true")))
	require.Equal(t, "bbb", buildCommit(placeholder, "bbb", stamp("true")))
	require.Equal(t, "ccc", buildCommit(placeholder, "", stamp("false")))
	require.Equal(t, "ccc-dirty", buildCommit(placeholder, "", stamp("true")))
	require.Contains(t, buildCommit(placeholder, "", nil), "unknown")
}

func TestVersionFlag(t *testing.T) {
	code, out, errs := run(t, t.Context(), "", "--version")
	require.Equal(t, exitOK, code, errs)
	require.Regexp(t, `^antlerctl version dev \(commit .+\)\n$`, out)
}
