package lab

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// FastVerifyCommand makes DRBD run the online verify at 8 MiB/s, instead of spreading it over ten minutes. The setting
// lasts until the replicas reconnect.
const FastVerifyCommand = "drbdsetup disk-options 0 --resync-rate=8M"

// AwaitVerified waits until an online verify on the replicas' current connection has found them equal, which may
// already have happened. It speeds up the verify on the active machine.
func (c *Cluster) AwaitVerified(ctx context.Context, serving *Machine) error {
	for !c.verified() {
		// A busy DRBD rejects new options; the next iteration retries.
		_, _ = serving.Console().Run(ctx, FastVerifyCommand)

		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for the online verify of the replicas: %w", ctx.Err())
		case <-time.After(time.Second):
		}
	}

	return nil
}

// AwaitVerifyStarted waits until an online verify is running on the replicas' current connection, or has passed.
func (c *Cluster) AwaitVerifyStarted(ctx context.Context, serving *Machine) error {
	for !c.verified() {
		state, err := serving.Console().Run(ctx, "drbdsetup events2 --now meta")
		if err == nil && strings.Contains(state, "replication:Verify") {
			return nil
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for an online verify of the replicas to start: %w", ctx.Err())
		case <-time.After(2 * time.Second):
		}
	}

	return nil
}

// verified reports whether an online verify has succeeded on the current connection.
func (c *Cluster) verified() bool {
	events := c.EventsSince(nil, time.Time{})
	sortEvents(events)

	verified := false

	for _, event := range events {
		switch event.Kind {
		case "replication.compared":
			verified = true
		case "replication.connected", "replication.disconnected", "replication.differed":
			verified = false
		}
	}

	return verified
}
