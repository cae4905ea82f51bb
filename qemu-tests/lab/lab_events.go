package lab

import "time"

// The lab infers from a node's events what the node holds. Where a fault keeps antlerd from emitting them, the suite
// records the state with these methods.

// MarkSuspended ends all intervals of a machine that can emit no events. Either the whole machine is paused, or
// antlerd is stopped and everything that expires with the lease has expired. Once another node serves, DRBD lets this
// one complete no write that takes effect (docs/limits.md); the clients' records verify that.
func (c *Cluster) MarkSuspended(m *Machine) {
	c.labEvents[m.Name] = append(c.labEvents[m.Name], Event{Time: time.Now(), Node: m.Name, Kind: suspendedKind, Message: "antlerd is suspended"})
}

// MarkAntlerdStopped ends the machine's mount interval, because a stopped antlerd cannot unmount the replica. Once
// another node serves, DRBD lets that mount complete no write that takes effect.
func (c *Cluster) MarkAntlerdStopped(m *Machine) {
	c.labEvents[m.Name] = append(c.labEvents[m.Name], Event{Time: time.Now(), Node: m.Name, Kind: antlerdStoppedKind, Message: "antlerd is stopped"})
}

// MarkServing records that the machine was active at that time. antlerd emits those events only once, and
// MarkSuspended may have ended their intervals since.
func (c *Cluster) MarkServing(m *Machine, epoch uint64, at time.Time) {
	for _, kind := range []string{"metadata.master-answering", "metadata.mounted", "address.added"} {
		c.labEvents[m.Name] = append(c.labEvents[m.Name], Event{Time: at, Node: m.Name, Kind: kind, Epoch: epoch, Message: "still active"})
	}
}
