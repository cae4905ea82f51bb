package node

import "time"

// deadman decides when to self-fence a node that has lost its lease and has not stopped serving. It does no I/O: the
// result depends only on the arguments of the calls.
type deadman struct {
	// deadline is the time from the loss of the lease until mfsmaster must be unable to answer.
	deadline time.Duration
	// lost is when the lease was first seen to be lost while serving, or zero.
	lost time.Time
}

// check reports whether to reset the node now. Otherwise it returns the delay until the next check is due; zero means
// only when an input changes. until is the lease expiry. serving is true if this node runs an mfsmaster that could
// still answer a client.
func (d *deadman) check(now, until time.Time, serving bool) (reset bool, recheck time.Duration) {
	if !serving {
		d.lost = time.Time{}

		return false, 0
	}

	if now.Before(until) {
		d.lost = time.Time{}

		return false, until.Sub(now)
	}

	if d.lost.IsZero() {
		d.lost = now
	}

	left := d.deadline - now.Sub(d.lost)
	if left > 0 {
		return false, left
	}

	return true, 0
}
