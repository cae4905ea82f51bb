package history

import (
	"fmt"
	"slices"
)

// CheckVersions checks that the metadata version is monotonic: a probe that starts after another has returned never
// gets an older version.
func Versions(ops []Op) []string {
	var wrong []string

	asked := slices.DeleteFunc(slices.Clone(ops), func(op Op) bool { return op.Kind != Ask || !op.Acknowledged() })

	for _, op := range asked {
		for _, before := range asked {
			// The probes of one client are sequential.
			after := op.Start-late.Nanoseconds() > before.End || op.Client == before.Client && op.ID > before.ID
			if after && op.Version < before.Version {
				wrong = append(wrong, fmt.Sprintf("%s got version %d after %s got version %d", op.Client, op.Version, before.Client, before.Version))

				break
			}
		}
	}

	return wrong
}

// WithoutStaleReads returns the operations without the gets and probes that were in flight during any of the windows,
// in which a deposed master may have answered them.
func Current(ops []Op, old ...Window) []Op {
	return slices.DeleteFunc(slices.Clone(ops), func(op Op) bool { return (op.Kind == Get || op.Kind == Ask) && op.in(old) })
}
