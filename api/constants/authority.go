package constants

import "time"

// MaxHold is the longest hold the record accepts. It isn't in Timing because
// all voters must agree on it.
const MaxHold = 30 * time.Second
