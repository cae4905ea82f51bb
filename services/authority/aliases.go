package authority

import "antler/services/authority/fsm"

// Rejection is an alias until the API server has switched to package fsm.
type Rejection = fsm.Rejection

// Aliases until the API server has switched to package fsm.
const (
	ErrCannotChangeVoters = fsm.ErrCannotChangeVoters
	ErrCannotReplace      = fsm.ErrCannotReplace
	ErrNotUpToDate        = fsm.ErrNotUpToDate
	ErrStaleEpoch         = fsm.ErrStaleEpoch
)
