package events

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKindsAreWellFormed(t *testing.T) {
	var seen []Kind

	for _, kind := range Kinds() {
		service, what, found := strings.Cut(string(kind.Kind), ".")
		require.True(t, found && service != "" && what != "", kind.Kind)
		require.NotContains(t, seen, kind.Kind)
		require.NotEmpty(t, kind.Description)

		seen = append(seen, kind.Kind)
	}
}
