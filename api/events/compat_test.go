package events

import (
	"testing"

	"antler/api/compat"
)

func TestReleasedEventKindsExist(t *testing.T) {
	var kinds []string
	for _, kind := range Kinds() {
		kinds = append(kinds, string(kind.Kind))
	}

	compat.Superset(t, "event-kinds.txt", kinds)
}
