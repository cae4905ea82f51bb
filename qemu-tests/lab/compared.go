package lab

import (
	"context"
	"fmt"
	"time"
)

// FastVerifyCommand makes DRBD run the online verify at 8 MiB/s, instead of spreading it over ten minutes. The setting
// lasts until the replicas reconnect.
const Hurry = "drbdsetup disk-options 0 --resync-rate=8M"

// AwaitVerified waits until an online verify on the replicas' current connection has found them equal, which may
// already have happened. It speeds up the verify on the active machine.
func (c *Cluster) AwaitCompared(ctx context.Context, serving *Machine) error {
	for !c.compared() {
		// A busy DRBD rejects new options; the next iteration retries.
		_, _ = serving.Console().Run(ctx, Hurry)

		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for the online verify of the replicas: %w", ctx.Err())
		case <-time.After(time.Second):
		}
	}

	return nil
}

// verified reports whether an online verify has succeeded on the current connection.
func (c *Cluster) compared() bool {
	events := c.EventsSince(nil, time.Time{})
	sortEvents(events)

	compared := false

	for _, event := range events {
		switch event.Kind {
		case "replication.compared":
			compared = true
		case "replication.connected", "replication.disconnected", "replication.differed":
			compared = false
		}
	}

	return compared
}
