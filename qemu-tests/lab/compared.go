package lab

import (
	"context"
	"fmt"
	"time"
)

// Hurry is the command that has DRBD compare the replicas at 8 MiB/s, not within ten minutes. It lasts until they are
// connected anew.
const Hurry = "drbdsetup disk-options 0 --resync-rate=8M"

// AwaitCompared waits until the replicas, as they are connected now, were found to be the same, which may have been
// before this. It hurries DRBD on the machine that serves.
func (c *Cluster) AwaitCompared(ctx context.Context, serving *Machine) error {
	for !c.compared() {
		// While DRBD is busy it takes no options; the next try comes soon.
		_, _ = serving.Console().Run(ctx, Hurry)

		select {
		case <-ctx.Done():
			return fmt.Errorf("wait until the replicas were compared: %w", ctx.Err())
		case <-time.After(time.Second):
		}
	}

	return nil
}

// compared reports whether they were, on the connection that there is.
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
