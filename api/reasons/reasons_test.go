package reasons

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAllDescribesEveryConstantOnce(t *testing.T) {
	source, err := os.ReadFile("codes.go")
	require.NoError(t, err)

	var declared, described []Reason

	for _, match := range regexp.MustCompile(`Reason = "(.*)"`).FindAllSubmatch(source, -1) {
		declared = append(declared, Reason(match[1]))
	}

	for _, info := range All() {
		require.Regexp(t, `^[A-Z][A-Z0-9_]+$`, string(info.Reason))
		require.NotContains(t, described, info.Reason)
		require.NotZero(t, info.Scope, info.Reason)
		require.NotEmpty(t, info.Description, info.Reason)

		described = append(described, info.Reason)
	}

	require.ElementsMatch(t, declared, described)
}

func TestFromRejection(t *testing.T) {
	require.Equal(t, NotUpToDate, FromRejection("not-up-to-date"))
}
