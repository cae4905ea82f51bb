package csidriver

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"antler/services/volume"
)

// Parameter keys of a StorageClass or VolumeAttributesClass.
const (
	paramCopies       = "copies"
	paramStorageClass = "moosefsStorageClass"
	paramTrashTime    = "trashTime"
	paramArchiveTime  = "archiveTime"
	paramInodeLimit   = "inodeLimit"
	paramNameTemplate = "nameTemplate"
	paramMountMode    = "mountMode"
)

// Parameter keys that the provisioner sets. The names are those of external-provisioner.
const (
	reservedPrefix = "csi.storage.k8s.io/"
	paramClaim     = reservedPrefix + "pvc/name"
	paramNamespace = reservedPrefix + "pvc/namespace"
	paramPV        = reservedPrefix + "pv/name"
)

// Labels stored with a volume.
const (
	labelName    = "csi/name"
	labelArchive = "csi/archive-time"
)

// FieldError describes one invalid parameter.
type FieldError struct{ Path, Reason string }

// FieldErrors lists all invalid parameters. A non-empty list is an error.
type FieldErrors []FieldError

// Error joins the messages of all field errors.
func (p FieldErrors) Error() string {
	texts := make([]string, len(p))
	for i, problem := range p {
		texts[i] = problem.Path + ": " + problem.Reason
	}

	return strings.Join(texts, "; ")
}

// Parameters are the parsed parameters of a StorageClass.
type Parameters struct {
	// Copies and StorageClass are mutually exclusive. If neither is set, the cluster default applies.
	Copies       int
	StorageClass string
	// TrashTime is how long MooseFS keeps deleted files. nil means the cluster default.
	TrashTime *time.Duration
	// ArchiveTime is how long a deleted volume can be restored. 0 means volume.DefaultKeep.
	ArchiveTime time.Duration
	// InodeLimit is the maximum number of files and directories. 0 means unlimited, or the source's limit for a copy.
	InodeLimit uint64
	// Template generates the volume name. If it is empty, the volume is named after its persistent volume.
	Template Template
	// MountMode selects how nodes mount the volume. Empty means MountShared.
	MountMode MountMode
}

// ParseParameters parses parameters and reports all invalid ones together as FieldErrors. field is the path of the
// parameters in error messages.
func ParseParameters(field string, parameters map[string]string) (Parameters, error) {
	var (
		out      Parameters
		problems FieldErrors
	)

	for _, key := range slices.Sorted(maps.Keys(parameters)) {
		if strings.HasPrefix(key, reservedPrefix) {
			continue
		}

		if err := out.set(key, parameters[key]); err != nil {
			problems = append(problems, FieldError{field + "." + key, err.Error()})
		}
	}

	if out.Copies != 0 && out.StorageClass != "" {
		problems = append(problems, FieldError{field + "." + paramCopies, "cannot be combined with " + paramStorageClass + ": remove one"})
	}

	if len(problems) > 0 {
		return Parameters{}, problems
	}

	return out, nil
}

func (p *Parameters) set(key, value string) (err error) {
	switch key {
	case paramCopies:
		p.Copies, err = strconv.Atoi(value)
		if err != nil || p.Copies < 1 || p.Copies > volume.MaxCopies {
			return fmt.Errorf("%.50q is not a number of copies in 1..%d", value, volume.MaxCopies)
		}
	case paramStorageClass:
		p.StorageClass = value

		return volume.CheckClass(value)
	case paramTrashTime:
		d, err := parseDuration(value, 0, volume.MaxTrashTime)
		p.TrashTime = &d

		return err
	case paramArchiveTime:
		p.ArchiveTime, err = parseDuration(value, time.Second, volume.MaxKeep)

		return err
	case paramInodeLimit:
		p.InodeLimit, err = strconv.ParseUint(value, 10, 64)
		if err != nil || p.InodeLimit < 1 || p.InodeLimit > volume.MaxInodes {
			return fmt.Errorf("%.50q is not a number of inodes in 1..%d", value, uint64(volume.MaxInodes))
		}
	case paramNameTemplate:
		p.Template, err = ParseTemplate(value)

		return err
	case paramMountMode:
		p.MountMode, err = parseMountMode(value)

		return err
	default:
		return fmt.Errorf("unknown parameter: use %s, %s, %s, %s, %s, %s or %s",
			paramCopies, paramStorageClass, paramTrashTime, paramArchiveTime, paramInodeLimit, paramNameTemplate, paramMountMode)
	}

	return nil
}

// parseDuration parses a duration within a range. It also accepts a whole number of days with the suffix "d".
func parseDuration(value string, minimum, maximum time.Duration) (time.Duration, error) {
	d, err := time.ParseDuration(value)

	if days, found := strings.CutSuffix(value, "d"); found {
		var n int

		n, err = strconv.Atoi(days)
		if err == nil && (n < 0 || n > int(maximum/(24*time.Hour))) {
			err = strconv.ErrRange
		}

		d = time.Duration(n) * 24 * time.Hour
	}

	if err != nil || d < minimum || d > maximum {
		return 0, fmt.Errorf("%.50q is not a duration between %s and %s, such as 36h or 7d", value, minimum, maximum)
	}

	return d, nil
}

// checkMutable rejects parameters that cannot be changed after the volume is created.
func (p Parameters) checkMutable(field string) error {
	var problems FieldErrors

	if len(p.Template) > 0 {
		problems = append(problems, FieldError{field + "." + paramNameTemplate, "is immutable: a volume cannot be renamed"})
	}

	if p.MountMode != "" {
		problems = append(problems, FieldError{field + "." + paramMountMode, "is immutable: set it in the StorageClass"})
	}

	if len(problems) > 0 {
		return problems
	}

	return nil
}

// labels returns the labels to store with the volume that has the given CSI name.
func (p Parameters) labels(name string) map[string]string {
	labels := map[string]string{labelName: name}
	if p.ArchiveTime != 0 {
		labels[labelArchive] = p.ArchiveTime.String()
	}

	return labels
}

// archiveTime returns the archive time stored in labels, or 0 if there is none.
func archiveTime(labels map[string]string) time.Duration {
	d, err := time.ParseDuration(labels[labelArchive])
	if err != nil {
		return 0
	}

	return d
}
