package reasons

import (
	"testing"

	"antler/api/compat"
)

func TestReleasedReasonsExist(t *testing.T) {
	var current []string
	for _, info := range All() {
		current = append(current, string(info.Reason))
	}

	compat.Superset(t, "reasons.txt", current)
}
