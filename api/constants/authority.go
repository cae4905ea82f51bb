package constants

import "time"

// MaxHold is the longest delay of the next grant that a holder may request for a planned restart. It is not part of
// timing.Timing because all voters must agree on it.
const MaxHold = 30 * time.Second
