package daemon

import (
	"time"

	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/events"
	"antler/services/node/clock"
)

// PrepareClock steps a clock that has never been set to a time at which the certificates are valid. It must precede
// the validation of the configuration. From there, the node follows the metadata and the active node (package clock).
func (p Platform) PrepareClock() error {
	if !p.bootsWithUnsetClock {
		return nil
	}

	logger, err := NewLogger()
	if err != nil {
		return err
	}

	// The event log does not exist yet.
	advanceUnsetClock(clock.New(config.PlausibleTime(time.Time{}), func(kind events.Kind, message string) {
		logger.Info(message, zap.String("kind", string(kind)))
	}, logger))

	return nil
}

func advanceUnsetClock(c *clock.Clock) {
	c.AdvanceTo("the start of the certificates' validity", config.PlausibleTime(c.Now()))
}
