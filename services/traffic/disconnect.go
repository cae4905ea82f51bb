package traffic

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/constants"
	"antler/api/events"
	"antler/api/resources"
)

// HostProber checks whether a host is reachable.
type HostProber interface {
	// Unreachable reports whether the host's kernel gives no response at all, not even a RST. Finding that out takes
	// slightly more than a second.
	Unreachable(ctx context.Context, ip netip.Addr) bool
}

// chunkserverPorts are the ports of chunkserver traffic: the master's port for chunkservers, and the chunkservers'
// own.
var chunkserverPorts = []uint16{constants.MasterChunkserverPort, constants.ChunkserverPort}

// Disconnector aborts the connections between this node's master, chunkserver or mounts and the chunkserver of an
// unreachable host. Their own timeouts are long. The master takes 10 s (MATOCS_TIMEOUT, which cannot be set lower),
// and until then every change to a chunk with a copy on that chunkserver waits for it. A client takes 5 s
// (CHUNKSERVER_ACTIVITY_TIMEOUT).
//
// A node becomes suspect when the quorum loses contact with it, or when its replica is disconnected from this node's.
// Neither proves that its chunkserver is down: antlerd may be restarting, and DRBD may be StandAlone. This node
// therefore probes the host itself, since only the path from here matters. A connection that received anything during
// the probe is kept, and one that is aborted by mistake is reestablished within a second.
type Disconnector struct {
	Sockets Sockets
	Prober  HostProber
	Events  events.Emitter

	suspects map[string]*suspect
}

// suspect is a node that may be down.
type suspect struct {
	suspicion

	// since is when the node became suspect for the current reasons, and lastProbe when it was last probed.
	since, lastProbe time.Time
}

// suspicion holds the reasons to suspect a node.
type suspicion struct {
	address netip.Addr
	// noContact means that the quorum has lost contact with the node. replicaDisconnected means that its replica is
	// disconnected from this node's.
	noContact, replicaDisconnected bool
}

// hasNewReason reports whether s has a reason, or an address, that before did not.
func (s suspicion) hasNewReason(before suspicion) bool {
	return s.noContact && !before.noContact || s.replicaDisconnected && !before.replicaDisconnected || s.address != before.address
}

// A suspect is probed every second at first. The interval then backs off to half the time for which it has been
// suspect, because a replica may stay disconnected, or a host powered off, for days.
const (
	minSuspectProbeInterval = time.Second
	maxSuspectProbeInterval = 30 * time.Second
)

// due returns the time of the next probe.
func (s *suspect) due() time.Time {
	if s.lastProbe.IsZero() {
		return s.since
	}

	return s.lastProbe.Add(min(max(minSuspectProbeInterval, s.lastProbe.Sub(s.since)/2), maxSuspectProbeInterval))
}

// Name implements controller.Controller. The name is public, so it keeps its released "moosefs" prefix.
func (*Disconnector) Name() string { return "moosefs.Disconnector" }

// Inputs implements controller.Controller.
func (*Disconnector) Inputs() []controller.Input {
	return []controller.Input{
		resources.Input(resources.NodeConfigType, resources.NodeConfigID),
		resources.Input(resources.ReplicaSpecType, resources.ReplicaSpecID),
		resources.Input(resources.ReplicaStatusType, resources.ReplicaStatusID),
		{Namespace: resources.Namespace, Type: resources.NodeReportType, Kind: controller.InputWeak},
	}
}

// Outputs implements controller.Controller.
func (*Disconnector) Outputs() []controller.Output { return nil }

// Run implements controller.Controller.
func (c *Disconnector) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-timer.C:
		}

		found, err := c.findSuspects(ctx, r)
		if err != nil {
			return err
		}

		c.updateSuspects(found, time.Now())
		c.probeSuspects(ctx, logger)

		if next, ok := c.next(); ok {
			timer.Reset(time.Until(next))
		}

		r.ResetRestartBackoff()
	}
}

// findSuspects returns the reasons to suspect other nodes, by node name.
func (c *Disconnector) findSuspects(ctx context.Context, r controller.Reader) (map[string]suspicion, error) {
	cfg, err := safe.ReaderGetByID[*resources.NodeConfig](ctx, r, resources.NodeConfigID)
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}

	reports, err := safe.ReaderListAll[*resources.NodeReport](ctx, r)
	if err != nil {
		return nil, fmt.Errorf("list node reports: %w", err)
	}

	peer, err := c.disconnectedPeer(ctx, r)
	if err != nil {
		return nil, err
	}

	found := map[string]suspicion{}

	for report := range reports.All() {
		name := report.Metadata().ID()
		member, known := cfg.TypedSpec().Cluster.Member(name)
		reasons := suspicion{address: member.Address, noContact: !report.TypedSpec().Alive, replicaDisconnected: name == peer}

		// MooseFS supports only IPv4.
		if known && name != cfg.TypedSpec().Node.Name && member.Address.Is4() && (reasons.noContact || reasons.replicaDisconnected) {
			found[name] = reasons
		}
	}

	return found, nil
}

// disconnectedPeer returns the node with the other replica if this node's replica is up but disconnected from it.
func (*Disconnector) disconnectedPeer(ctx context.Context, r controller.Reader) (string, error) {
	spec, err := resources.Spec[*resources.ReplicaSpec](ctx, r, resources.ReplicaSpecID)
	if err != nil || spec == nil {
		return "", err
	}

	status, err := resources.Spec[*resources.ReplicaStatus](ctx, r, resources.ReplicaStatusID)
	if err != nil || status == nil || status.Phase != resources.ReplicaPhaseUp || status.Connection == resources.ConnectionConnected {
		return "", err
	}

	return spec.Peer, nil
}

// updateSuspects replaces the set of suspects. A new reason restarts a suspect's probe schedule.
func (c *Disconnector) updateSuspects(found map[string]suspicion, now time.Time) {
	before := c.suspects
	c.suspects = map[string]*suspect{}

	for name, reasons := range found {
		s := before[name]
		if s == nil || reasons.hasNewReason(s.suspicion) {
			s = &suspect{since: now}
		}

		s.suspicion = reasons
		c.suspects[name] = s
	}
}

// probeSuspects concurrently probes the suspects that are due, and aborts the connections to the unreachable ones.
func (c *Disconnector) probeSuspects(ctx context.Context, logger *zap.Logger) {
	var wg sync.WaitGroup
	defer wg.Wait()

	for name, s := range c.suspects {
		now := time.Now()
		if now.Before(s.due()) {
			continue
		}

		s.lastProbe = now

		wg.Go(func() {
			if c.Prober.Unreachable(ctx, s.address) {
				c.disconnect(name, s, logger)
			}
		})
	}
}

func (c *Disconnector) disconnect(name string, s *suspect, logger *zap.Logger) {
	count, err := c.Sockets.AbortWithPeer(s.address, chunkserverPorts, s.lastProbe)
	if err != nil {
		// The connections will time out on their own, only later.
		logger.Warn("failed to abort connections to an unreachable chunkserver", zap.String("node", name), zap.Error(err))
	}

	if count > 0 {
		c.Events.Emit(events.ChunkserversDisconnected, 0,
			fmt.Sprintf("%s is unreachable: aborted %d chunkserver connections", name, count))
	}
}

// next returns the time of the next probe, or false if there are no suspects.
func (c *Disconnector) next() (next time.Time, ok bool) {
	for _, s := range c.suspects {
		if due := s.due(); !ok || due.Before(next) {
			next, ok = due, true
		}
	}

	return next, ok
}
