// Package history defines the record of a client's operations and their results, and checks that record against the
// files that exist afterwards. The workload in the guest writes the record, and the lab on the host reads it.
package history

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Kind is the type of an operation.
type Kind string

// The operations of the workload. A Create, Append or Overwrite is acknowledged when its fsync and close have
// returned. Claim and Release act on names that all clients share.
const (
	Create    Kind = "create"
	Append    Kind = "append"
	Overwrite Kind = "overwrite"
	Mkdir     Kind = "mkdir"
	Rename    Kind = "rename"
	Unlink    Kind = "unlink"
	Xattr     Kind = "xattr"
	Read      Kind = "read"
	Claim     Kind = "claim"
	Release   Kind = "release"
	Put       Kind = "put"
	Get       Kind = "get"
	Lock      Kind = "lock"
	Unlock    Kind = "unlock"
	Probe     Kind = "ask"
)

// Kinds are the operations that a single client can complete successfully.
var Kinds = []Kind{Create, Append, Overwrite, Mkdir, Rename, Unlink, Xattr, Read, Claim, Release, Put, Get, Lock, Probe}

// Op is a call and, once Done is set, its result.
type Op struct {
	// ID numbers the operations of one workload.
	ID     int    `json:"id"`
	Worker int    `json:"worker"`
	Kind   Kind   `json:"kind"`
	Path   string `json:"path"`
	// To is the new path of a Rename.
	To string `json:"to,omitempty"`
	// Hash is the hash of the file's content (its last TailSize bytes) after a Create, Append, Overwrite or Put, of
	// the content that was read, or of the attribute's value after an Xattr.
	Hash string `json:"hash,omitempty"`
	// Size is the length of that content in bytes.
	Size int `json:"size,omitempty"`
	// At is the offset of an Overwrite, and Head the hash of the content before that offset.
	At   int    `json:"at,omitempty"`
	Head string `json:"head,omitempty"`
	// Applied is set if a Claim created the name, a Release removed it, or a Lock acquired the lock. An acknowledged
	// Claim without it found the name present, and an acknowledged Release found it absent.
	Applied bool `json:"took,omitempty"`
	// Version is the metadata version that a Probe returned.
	Version uint64 `json:"version,omitempty"`
	// Client identifies the worker within the cluster. The host sets it.
	Client string `json:"client,omitempty"`
	// Start and End are the times of the call and its result, in nanoseconds of the host's wall clock. For an
	// emulated machine, the host replaces them with the times at which it received the messages.
	Start int64 `json:"start,omitempty"`
	End   int64 `json:"end,omitempty"`
	// Done is set once the call has returned. Err is its error, if any.
	Done bool   `json:"done,omitempty"`
	Err  string `json:"err,omitempty"`
}

// Acknowledged reports whether the operation returned successfully.
func (o Op) Acknowledged() bool { return o.Done && o.Err == "" }

// Window is the period of a fault, including both ends.
type Window struct{ From, To time.Time }

// overlaps reports whether the operation was in flight during any of the windows.
func (o Op) overlaps(faults []Window) bool {
	for _, w := range faults {
		if o.Start <= w.To.UnixNano() && (o.End == 0 || o.End >= w.From.UnixNano()) {
			return true
		}
	}

	return false
}

// repeated reports whether the error is one that a stock client or master causes by repeating a request that the
// master executed just before it died (docs/limits.md).
func (o Op) repeated() bool {
	const done, undone = syscall.EEXIST, syscall.ENOENT

	var known []syscall.Errno

	switch o.Kind {
	case Mkdir, Claim, Create:
		known = []syscall.Errno{done}
	case Put:
		known = []syscall.Errno{done, undone}
	case Rename, Unlink, Release:
		known = []syscall.Errno{undone}
	}

	return slices.ContainsFunc(known, func(errno syscall.Errno) bool { return strings.HasSuffix(o.Err, ": "+errno.Error()) })
}

// Entry is a file or directory as found by the read-back.
type Entry struct {
	Path string `json:"path"`
	Dir  bool   `json:"dir,omitempty"`
	Hash string `json:"hash,omitempty"`
	// Head is the hash of the requested number of leading bytes: see Heads.
	Head string `json:"head,omitempty"`
	// Xattr is the hash of the value of the extended attribute XattrName, if it is set.
	Xattr string `json:"xattr,omitempty"`
	// Err is the error from reading the entry, if any.
	Err string `json:"err,omitempty"`
}

// XattrName is the extended attribute that an Xattr sets.
const XattrName = "user.antler"

// PipePath is where the agent in a native machine writes its messages.
const PipePath = "/dev/lab-records"

// Message is one line from the guest: exactly one field is set.
type Message struct {
	Op    *Op    `json:"op,omitempty"`
	Entry *Entry `json:"entry,omitempty"`
	// End marks the end of a "walk", or of a "work" command that was stopped.
	End string `json:"end,omitempty"`
}

// TailSize is the number of trailing bytes of a file that are hashed. For a file larger than a chunk (64 MiB), the
// workload writes only the bytes around the chunk boundary.
const TailSize = 1 << 20

// Hash returns a short hash of the content.
func Hash(content []byte) string {
	sum := sha256.Sum256(content)

	return hex.EncodeToString(sum[:8])
}

// Result is the outcome of Check.
type Result struct {
	// The numbers of acknowledged operations, of failed ones, and of those that never returned.
	Acknowledged, Errors, Pending int
	// Interrupted counts the failed operations that were in flight during a fault; Errors excludes them.
	Interrupted int
	// Repeated are the interrupted operations that got EEXIST or ENOENT for their own change. Stock MooseFS does that when
	// it retries a request whose response was lost with the master. Antler's must not.
	Repeated []Op
	// Unexpected are the interrupted operations that failed with any other error, such as a write to a chunk that the
	// master had allocated and no chunkserver created.
	Unexpected []Op
	// Failed are the operations that are counted as Errors.
	Failed []Op
	// Lost, Altered and Undone describe the violations, one per element.
	Lost, Altered, Undone []string
}

// Unreadable is part of the Lost entry of a file that exists but cannot be read.
const Unreadable = ": cannot be read: "

// OK reports whether the effect of every acknowledged operation is intact.
func (r Result) OK() bool { return len(r.Lost)+len(r.Altered)+len(r.Undone) == 0 }

// expectation is the expected state of one path.
type expectation struct {
	dir bool
	// hash and size describe the content. Without a hash, any content is accepted.
	hash string
	size int
	// head is the hash of the first size bytes.
	head string
	// xattr is the hash of the attribute's value. Without it, any value is accepted.
	xattr string
	// If gone is set, the path must not exist. If optional is set, it may or may not exist.
	gone, optional bool
	// altPath is the target of a rename with an unknown outcome.
	altPath string
}

// Check compares the acknowledged operations with the entries that were found. Each path is used by one worker, and a
// worker runs one operation at a time, so the operations on a path are sequential.
func Check(ops []Op, found []Entry, faults ...Window) Result {
	result, expected := expect(ops, faults...)
	compare(&result, expected, found)

	return result
}

// Heads returns, for each file with an append or overwrite of unknown outcome, the number of leading bytes that must
// still have their acknowledged content.
func Heads(ops []Op) map[string]int {
	_, expected := expect(ops)
	sizes := map[string]int{}

	for path, want := range expected {
		if want.head != "" {
			sizes[path] = want.size
		}
	}

	return sizes
}

// expect replays the operations, counts their outcomes, and returns the expected state of each path.
func expect(ops []Op, faults ...Window) (Result, map[string]expectation) {
	var result Result

	expected := map[string]expectation{}

	for _, op := range ops {
		switch {
		case op.Kind == Probe:
			// A probe does not use the file system.
		case op.Acknowledged():
			result.Acknowledged++

			if want := expected[op.Path].hash; op.Kind == Read && want != "" && op.Hash != want {
				result.Altered = append(result.Altered, fmt.Sprintf("%s: was read as %s, want %s", op.Path, op.Hash, want))
			}

			applyAcknowledged(expected, op)
		case op.Done && op.overlaps(faults):
			result.Interrupted++

			if op.repeated() {
				result.Repeated = append(result.Repeated, op)
			} else {
				result.Unexpected = append(result.Unexpected, op)
			}

			applyIndeterminate(expected, op)
		case op.Done:
			result.Errors++
			result.Failed = append(result.Failed, op)
			applyIndeterminate(expected, op)
		default:
			result.Pending++
			applyIndeterminate(expected, op)
		}
	}

	return result, expected
}

func applyAcknowledged(expected map[string]expectation, op Op) {
	switch op.Kind {
	case Create:
		expected[op.Path] = expectation{hash: op.Hash, size: op.Size}
	case Append, Overwrite:
		expected[op.Path] = expectation{hash: op.Hash, size: op.Size, xattr: expected[op.Path].xattr}
	case Xattr:
		before := expected[op.Path]
		before.xattr = op.Hash
		expected[op.Path] = before
	case Mkdir:
		expected[op.Path] = expectation{dir: true}
	case Rename:
		expected[op.To] = expected[op.Path]
		expected[op.Path] = expectation{gone: true}
	case Unlink:
		expected[op.Path] = expectation{gone: true}
	}
}

// applyIndeterminate applies an operation that failed or never returned, and so may or may not have taken effect. The
// workload does not touch its paths again.
func applyIndeterminate(expected map[string]expectation, op Op) {
	before := expected[op.Path]

	switch op.Kind {
	case Create, Mkdir, Unlink:
		before.optional, before.hash, before.head, before.xattr = true, "", "", ""
		expected[op.Path] = before
	case Append:
		// Part of the appended data may be present, after all of the earlier content.
		before.head, before.hash = before.hash, ""
		expected[op.Path] = before
	case Overwrite:
		before.head, before.size, before.hash = op.Head, op.At, ""
		expected[op.Path] = before
	case Xattr:
		before.xattr = ""
		expected[op.Path] = before
	case Rename:
		before.altPath = op.To
		expected[op.Path] = before
	}
}

func compare(result *Result, expected map[string]expectation, found []Entry) {
	byPath := make(map[string]Entry, len(found))
	for _, entry := range found {
		byPath[entry.Path] = entry
	}

	for path, want := range expected {
		entry, ok := byPath[path]
		if !ok && want.altPath != "" {
			entry, ok = byPath[want.altPath]
		}

		switch {
		case want.gone && ok:
			result.Undone = append(result.Undone, path+": exists again")
		case want.gone, want.optional && !ok:
		case !ok:
			result.Lost = append(result.Lost, path+": is missing")
		case entry.Err != "" && want.optional:
			// The file's existence was never acknowledged, so it need not be readable.
		case entry.Err != "":
			result.Lost = append(result.Lost, path+Unreadable+entry.Err)
		case entry.Dir != want.dir && !want.optional:
			result.Altered = append(result.Altered, path+": has the wrong type")
		case want.hash != "" && entry.Hash != want.hash:
			result.Altered = append(result.Altered, fmt.Sprintf("%s: content %s, want %s", path, entry.Hash, want.hash))
		case want.head != "" && entry.Head != want.head:
			result.Altered = append(result.Altered, fmt.Sprintf("%s: begins with %s, want %s", path, entry.Head, want.head))
		case want.xattr != "" && entry.Xattr != want.xattr:
			result.Altered = append(result.Altered, fmt.Sprintf("%s: attribute %s, want %s", path, entry.Xattr, want.xattr))
		}
	}
}

// LongestGap returns the length and the start of the longest time between two acknowledgements during which a client
// was waiting.
func LongestGap(ops []Op) (time.Duration, time.Time) {
	var (
		last, begin int64
		longest     time.Duration
	)

	for _, end := range acknowledgedAt(ops) {
		if last != 0 {
			if from := waitedFrom(ops, last, end); time.Duration(end-from) > longest {
				longest, begin = time.Duration(end-from), from
			}
		}

		last = end
	}

	return longest, time.Unix(0, begin)
}

// waitedFrom returns when the first client started to wait, between the acknowledgements at from and to. Before that,
// all clients were pausing.
func waitedFrom(ops []Op, from, to int64) int64 {
	first := to

	for _, op := range ops {
		if op.Start < first && (!op.Done || op.End > from) {
			first = op.Start
		}
	}

	return max(from, first)
}

// LongestOp returns the duration of the slowest operation that returned, with or without an error.
func LongestOp(ops []Op) time.Duration {
	var longest time.Duration

	for _, op := range ops {
		if op.Done {
			longest = max(longest, time.Duration(op.End-op.Start))
		}
	}

	return longest
}
