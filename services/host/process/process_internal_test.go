package process

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// A process that waits for its disk will continue unless it has been killed.
func TestKillPending(t *testing.T) {
	assert.False(t, killPending("State:\tD (disk sleep)\nSigPnd:\t0000000000000000\nShdPnd:\t0000000000004000\nSigBlk:\t0000000000000100\n"))
	assert.True(t, killPending("State:\tD (disk sleep)\nSigPnd:\t0000000000000100\nShdPnd:\t0000000000000000\n"))
	assert.True(t, killPending("ShdPnd:\t0000000000004100\n"))
}

// SIGKILL is no longer pending once a process has started to exit.
func TestExiting(t *testing.T) {
	assert.False(t, exiting([]string{"D", "1", "1", "1", "0", "-1", "4194304", "83"}))
	assert.True(t, exiting([]string{"D", "1", "1", "1", "0", "-1", "4194308", "83"}))
	assert.False(t, exiting([]string{"D"}))
}
