package history

import (
	"slices"
	"time"
)

// acknowledgedAt returns the times of all acknowledgements, in order. It excludes probes, because a master answers
// them before it admits clients.
func acknowledgedAt(ops []Op) []int64 {
	var ends []int64

	for _, op := range ops {
		if op.Acknowledged() && op.Kind != Probe {
			ends = append(ends, op.End)
		}
	}

	slices.Sort(ends)

	return ends
}

// FirstAcknowledged returns the earliest acknowledgement of an operation that started at or after t, or the zero time
// if there is none.
func FirstAcknowledged(ops []Op, t time.Time) time.Time {
	var first int64

	for _, op := range ops {
		if op.Acknowledged() && op.Start >= t.UnixNano() && (first == 0 || op.End < first) {
			first = op.End
		}
	}

	if first == 0 {
		return time.Time{}
	}

	return time.Unix(0, first)
}

// GapAround is LongestGap from the last acknowledgement before from to the first
// after to.
func GapAround(ops []Op, from, to time.Time) time.Duration {
	ends := acknowledgedAt(ops)
	first, _ := slices.BinarySearch(ends, from.UnixNano())

	var longest time.Duration

	for i := max(first, 1); i < len(ends) && ends[i-1] <= to.UnixNano(); i++ {
		longest = max(longest, time.Duration(ends[i]-waitedFrom(ops, ends[i-1], ends[i])))
	}

	return longest
}

// Since returns the operations that returned after t, or have not returned.
func Since(ops []Op, t time.Time) []Op {
	return slices.DeleteFunc(slices.Clone(ops), func(op Op) bool { return op.Done && op.End < t.UnixNano() })
}

// AcknowledgedAfter returns the time of the first acknowledgement after t, regardless of when its operation started,
// or the zero time if there is none.
func AcknowledgedAfter(ops []Op, t time.Time) time.Time {
	ends := acknowledgedAt(ops)

	i, _ := slices.BinarySearch(ends, t.UnixNano())
	if i == len(ends) {
		return time.Time{}
	}

	return time.Unix(0, ends[i])
}

// HasPending reports whether an operation that started before t has not returned yet.
func HasPending(ops []Op, t time.Time) bool {
	return slices.ContainsFunc(ops, func(op Op) bool { return !op.Done && op.Start < t.UnixNano() })
}
