package volume

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"
)

// Limits on a Spec.
const (
	// MinSize and MaxSize bound a volume's size in bytes. A quota allocates no space, so the maximum of 1 EiB only
	// catches typing errors.
	MinSize = 1 << 20
	MaxSize = 1 << 60
	// MaxInodes is the largest inode quota; MooseFS stores it in 32 bits.
	MaxInodes = 1<<32 - 1
	// MaxCopies is the largest number of chunk copies that MooseFS can keep.
	MaxCopies = 9
	// MaxTrashTime is the longest trash time that MooseFS can store.
	MaxTrashTime = 65535 * time.Hour
	// MaxKeep and DefaultKeep are the maximum and default retention periods of a deleted volume.
	MaxKeep     = 10 * 365 * 24 * time.Hour
	DefaultKeep = 7 * 24 * time.Hour
	// maxLabels and maxLabel bound the size of a volume's record.
	maxLabels = 64
	maxLabel  = 1024
)

// Spec describes a requested volume.
type Spec struct {
	Name string
	// Size limits the total file length in bytes, from MinSize to MaxSize.
	Size uint64
	// InodeLimit limits the number of files, directories and links, up to MaxInodes. 0 means unlimited or, for a
	// clone, the source's limit.
	InodeLimit uint64
	// Copies is the number of copies of each chunk, on different nodes, from 1 to MaxCopies. 0 selects the cluster
	// default. It is mutually exclusive with StorageClass.
	Copies int
	// StorageClass names an existing MooseFS storage class. If empty, the class is derived from Copies.
	StorageClass string
	// TrashTime is how long MooseFS keeps deleted files, rounded up to the hour. Nil selects the cluster default.
	TrashTime *time.Duration
	// Labels are stored with the volume. This package interprets only those of Claim.AddTo.
	Labels map[string]string
	// Source is the volume or snapshot to clone. The zero value creates an empty volume.
	Source Source
}

// Source identifies a volume or a snapshot by name and ID. Exactly one of the two names is set.
type Source struct {
	Volume   string `json:"volume,omitempty"`
	Snapshot string `json:"snapshot,omitempty"`
	ID       string `json:"id"`
}

// check validates the source, whose name becomes part of a path.
func (s Source) check() error {
	if s == (Source{}) {
		return nil
	}

	if (s.Volume == "") == (s.Snapshot == "") || s.ID == "" {
		return failf(ErrInvalid, "a source must name either a volume or a snapshot, and its ID")
	}

	return CheckName(s.Volume + s.Snapshot)
}

// Volume is the current state of a volume.
type Volume struct {
	Name string
	// ID is a UUID that never changes, even if the volume is deleted and undeleted.
	ID string
	// Size and Used are in bytes.
	Size, Used uint64
	// InodeLimit is 0 if unlimited. UsedInodes counts against it.
	InodeLimit, UsedInodes uint64
	// Copies is 0 if the storage class was given explicitly.
	Copies       int
	StorageClass string
	TrashTime    time.Duration
	Labels       map[string]string
	Created      time.Time
	Source       Source
	// Attachments maps node names to their attachments.
	Attachments map[string]Attachment
	// Path is the data directory's path from the MooseFS root, for mfsmount's mfssubfolder option.
	Path string
}

// Archived is a deleted volume that can still be undeleted.
type Archived struct {
	// ID is the archive ID. It distinguishes deleted volumes that had the same name.
	ID               string
	Volume           Volume
	Deleted, Expires time.Time
}

// Defaults holds the values for the fields that a Spec leaves unset.
type Defaults struct {
	Copies    int
	TrashTime time.Duration
}

// record is the JSON document in a volume's extended attribute. Expand changes Size and Modify changes InodeLimit;
// RequestedSize and RequestedInodes keep the values from creation.
type record struct {
	Version         int               `json:"version"`
	ID              string            `json:"id"`
	Name            string            `json:"name"`
	Created         time.Time         `json:"created"`
	RequestedSize   uint64            `json:"asked"`
	Size            uint64            `json:"size"`
	RequestedInodes uint64            `json:"askedInodes,omitempty"`
	InodeLimit      uint64            `json:"inodeLimit,omitempty"`
	Copies          int               `json:"copies,omitempty"`
	StorageClass    string            `json:"storageClass"`
	TrashSeconds    int64             `json:"trashSeconds"`
	Labels          map[string]string `json:"labels,omitempty"`
	Source          Source            `json:"source,omitzero"`
	// Adopted is the original path of the data directory, if the volume was adopted.
	Adopted string `json:"adopted,omitempty"`
	// Attachments is keyed by node name.
	Attachments map[string]Attachment `json:"uses,omitempty"`
}

const recordVersion = 1

// toRecord validates spec, applies the defaults and returns the volume's record, without ID and creation time.
func (spec Spec) toRecord(defaults Defaults) (record, error) {
	if err := CheckName(spec.Name); err != nil {
		return record{}, err
	}

	if spec.Size < MinSize || spec.Size > MaxSize {
		return record{}, failf(ErrInvalid, "size of %d bytes is outside %d..%d", spec.Size, MinSize, MaxSize)
	}

	if spec.InodeLimit > MaxInodes {
		return record{}, failf(ErrInvalid, "inode limit %d exceeds the maximum of %d", spec.InodeLimit, uint64(MaxInodes))
	}

	if err := spec.Source.check(); err != nil {
		return record{}, err
	}

	r := record{
		Version: recordVersion, Name: spec.Name, RequestedSize: spec.Size, Size: spec.Size,
		RequestedInodes: spec.InodeLimit, InodeLimit: spec.InodeLimit, Labels: spec.Labels, Source: spec.Source,
	}

	if err := r.setClass(spec, defaults); err != nil {
		return record{}, err
	}

	trash := defaults.TrashTime
	if spec.TrashTime != nil {
		trash = *spec.TrashTime
	}

	if trash < 0 || trash > MaxTrashTime {
		return record{}, failf(ErrInvalid, "trash time %s is outside 0..%s", trash, MaxTrashTime)
	}

	r.TrashSeconds = int64(roundUp(trash) / time.Second)

	return r, checkLabels(spec.Labels)
}

// setClass chooses the storage class.
func (r *record) setClass(spec Spec, defaults Defaults) error {
	if spec.StorageClass != "" {
		if spec.Copies != 0 {
			return failf(ErrInvalid, "specify either copies or a storage class, not both")
		}

		r.StorageClass = spec.StorageClass

		return CheckClass(spec.StorageClass)
	}

	r.Copies = spec.Copies
	if r.Copies == 0 {
		r.Copies = defaults.Copies
	}

	if r.Copies < 1 || r.Copies > MaxCopies {
		return failf(ErrInvalid, "number of copies %d is outside 1..%d", r.Copies, MaxCopies)
	}

	r.StorageClass = ClassOf(r.Copies)

	return nil
}

// ClassOf returns the name of the storage class that keeps the given number of copies. MooseFS has built-in classes
// for two and three copies (storageclass.c, since 4.57); the others are created on demand.
func ClassOf(copies int) string {
	if copies == 2 || copies == 3 {
		return fmt.Sprintf("%dCP", copies)
	}

	return fmt.Sprintf("antler-%d", copies)
}

// CheckClass rejects a storage class name that is unsafe as an argument to the MooseFS tools, such as one that would
// be parsed as an option.
func CheckClass(class string) error {
	if len(class) > 100 || strings.HasPrefix(class, "-") {
		return failf(ErrInvalid, "invalid storage class %.100q: it must be at most 100 bytes long and not begin with '-'", class)
	}

	for _, c := range []byte(class) {
		if c <= ' ' || c > '~' || c == '/' {
			return failf(ErrInvalid, "storage class %q contains an invalid character", class)
		}
	}

	return nil
}

func checkLabels(labels map[string]string) error {
	if len(labels) > maxLabels {
		return failf(ErrInvalid, "%d labels exceed the maximum of %d", len(labels), maxLabels)
	}

	for k, v := range labels {
		if len(k) == 0 || len(k)+len(v) > maxLabel {
			return failf(ErrInvalid, "label %.50q is empty or longer than %d bytes", k, maxLabel)
		}
	}

	return nil
}

// roundUp rounds d up to whole hours, MooseFS's unit of trash time.
func roundUp(d time.Duration) time.Duration {
	return (d + time.Hour - 1).Truncate(time.Hour)
}

// diff describes how the existing record r differs from want, or returns "" if they match. An expanded volume still
// matches the spec that it was created with.
func (r record) diff(want record) string {
	var out []string

	if want.RequestedSize != r.RequestedSize && want.RequestedSize != r.Size {
		out = append(out, fmt.Sprintf("its size is %d bytes, not %d", r.Size, want.RequestedSize))
	}

	if want.RequestedInodes != r.RequestedInodes && want.RequestedInodes != r.InodeLimit {
		out = append(out, fmt.Sprintf("its inode limit is %d, not %d", r.InodeLimit, want.RequestedInodes))
	}

	if want.StorageClass != r.StorageClass {
		out = append(out, fmt.Sprintf("its storage class is %s, not %s", r.StorageClass, want.StorageClass))
	}

	if want.TrashSeconds != r.TrashSeconds {
		out = append(out, fmt.Sprintf("its trash time is %d s, not %d s", r.TrashSeconds, want.TrashSeconds))
	}

	if !maps.Equal(requestedLabels(want.Labels), requestedLabels(r.Labels)) {
		out = append(out, "its labels differ")
	}

	if want.Source != r.Source {
		out = append(out, "it has a different source")
	}

	if want.Adopted != r.Adopted {
		out = append(out, fmt.Sprintf("it was adopted from %q, not from %q", r.Adopted, want.Adopted))
	}

	return strings.Join(out, ", ")
}

// volume converts r to a Volume with the usage in q.
func (r record) volume(q Quota) Volume {
	return Volume{
		Name: r.Name, ID: r.ID, Size: r.Size, Used: q.Used, InodeLimit: r.InodeLimit, UsedInodes: q.UsedInodes,
		Copies: r.Copies, StorageClass: r.StorageClass,
		TrashTime: time.Duration(r.TrashSeconds) * time.Second,
		Labels:    r.Labels, Created: r.Created, Source: r.Source, Attachments: r.Attachments,
		Path: PathOf(r.Name),
	}
}

// PathOf returns the path of the named volume's data directory from the MooseFS root.
func PathOf(name string) string { return "/" + volumesDir + "/" + name + "/" + dataDir }

// encode returns the value of the extended attribute.
func (r record) encode() ([]byte, error) { return encode(r) }

func encode(attr any) ([]byte, error) { return json.Marshal(attr) }

func decode(attr []byte, into any) error {
	if err := json.Unmarshal(attr, into); err != nil {
		return failf(ErrPrecondition, "cannot parse the record: %w", err)
	}

	return nil
}

// parseRecord parses a volume's extended attribute and validates the fields that callers rely on.
func parseRecord(attr []byte) (record, error) {
	var r record

	if err := decode(attr, &r); err != nil {
		return record{}, err
	}

	if r.Version != recordVersion {
		return record{}, failf(ErrPrecondition, "the volume record has version %d, but this antlerd supports version %d: upgrade antlerd", r.Version, recordVersion)
	}

	if err := CheckName(r.Name); err != nil {
		return record{}, failf(ErrPrecondition, "the volume record is corrupt: %w", err)
	}

	if r.ID == "" || r.Size < MinSize || r.Size > MaxSize {
		return record{}, failf(ErrPrecondition, "the volume record has no ID or an invalid size")
	}

	return r, nil
}
