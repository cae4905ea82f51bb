package containers

import "time"

const (
	// backoffMin is short enough that a daemon that crashes once is back before a client notices. backoffMax keeps a
	// crash loop from filling the log.
	backoffMin = 100 * time.Millisecond
	backoffMax = 5 * time.Second
	// backoffResetAfter is how long a process must run to reset its crash backoff.
	backoffResetAfter = 10 * time.Second
)

// backoff is the delay before the next retry. It doubles from backoffMin to backoffMax.
type backoff struct{ last time.Duration }

func (b *backoff) next() time.Duration {
	b.last = min(max(2*b.last, backoffMin), backoffMax)

	return b.last
}

func (b *backoff) reset() { b.last = 0 }
