package volume

import (
	"context"
	"fmt"
	"maps"
	"regexp"
)

// Labels that hold a volume's Claim. Labels leave the record's format as it is, and every release preserves them when
// it rewrites a record.
const (
	labelClaimNamespace = "csi/claim-namespace"
	labelClaimName      = "csi/claim-name"
)

// Claim identifies a Kubernetes PersistentVolumeClaim. It tells whose data a volume holds after the Kubernetes
// datastore is lost, and is not part of the settings that Create compares.
type Claim struct{ Namespace, Name string }

// objectName matches the characters and the length of a Kubernetes object's name.
var objectName = regexp.MustCompile(`^[a-z0-9.-]{1,253}$`)

// Valid reports whether both parts are set and could be Kubernetes names, which makes them safe to print.
func (c Claim) Valid() bool {
	return objectName.MatchString(c.Namespace) && objectName.MatchString(c.Name)
}

// AddTo stores a valid claim in the labels of a Spec.
func (c Claim) AddTo(labels map[string]string) {
	if c.Valid() {
		labels[labelClaimNamespace], labels[labelClaimName] = c.Namespace, c.Name
	}
}

// Claim returns the claim that is recorded on the volume, or the zero value.
func (v Volume) Claim() Claim {
	c := Claim{Namespace: v.Labels[labelClaimNamespace], Name: v.Labels[labelClaimName]}
	if !c.Valid() {
		return Claim{}
	}

	return c
}

// requestedLabels returns a copy of labels without those that are recorded later.
func requestedLabels(labels map[string]string) map[string]string {
	out := maps.Clone(labels)
	delete(out, labelClaimNamespace)
	delete(out, labelClaimName)
	delete(out, labelRestore)
	delete(out, labelRestoreBackup)

	return out
}

// SetClaim records the claim on the volume with the given name and ID. It is idempotent.
func (s *Store) SetClaim(ctx context.Context, name, id string, claim Claim) error {
	op := fmt.Sprintf("record claim of volume %.*s", MaxName, name)

	if !claim.Valid() {
		return classify(op, failf(ErrInvalid, "%.100q is not the namespace and name of a claim", claim.Namespace+"/"+claim.Name))
	}

	_, err := s.update(ctx, op, name, id, func(r *record) (bool, error) {
		if r.volume(Quota{}).Claim() == claim {
			return false, nil
		}

		if r.Labels == nil {
			r.Labels = map[string]string{}
		}

		claim.AddTo(r.Labels)

		return true, checkLabels(r.Labels)
	})

	return err
}
