package history

import (
	"fmt"
	"slices"
)

// CheckVersions checks that the metadata version is monotonic: a probe that starts after another has returned never
// gets an older version.
func CheckVersions(ops []Op) []string {
	var violations []string

	probes := slices.DeleteFunc(slices.Clone(ops), func(op Op) bool { return op.Kind != Probe || !op.Acknowledged() })

	for _, op := range probes {
		for _, before := range probes {
			// The probes of one client are sequential.
			after := op.Start-reportDelay.Nanoseconds() > before.End || op.Client == before.Client && op.ID > before.ID
			if after && op.Version < before.Version {
				violations = append(violations, fmt.Sprintf("%s got version %d after %s got version %d", op.Client, op.Version, before.Client, before.Version))

				break
			}
		}
	}

	return violations
}

// WithoutStaleReads returns the operations without the gets and probes that were in flight during any of the windows,
// in which a deposed master may have answered them.
func WithoutStaleReads(ops []Op, old ...Window) []Op {
	return slices.DeleteFunc(slices.Clone(ops), func(op Op) bool { return (op.Kind == Get || op.Kind == Probe) && op.overlaps(old) })
}
