package traffic

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/events"
	"antler/api/resources"
)

// Sockets aborts TCP connections of any process on this host.
type Sockets interface {
	// AbortOutbound aborts the connections to any of the ports of remote that have received nothing after since. Their
	// owners get an error immediately. It returns the number of aborted connections.
	AbortOutbound(remote netip.Addr, ports []uint16, since time.Time) (int, error)
	// AbortWithPeer is like AbortOutbound, but matches connections with remote that have one of the ports at either
	// end.
	AbortWithPeer(remote netip.Addr, ports []uint16, since time.Time) (int, error)
}

// Neighbors reports which host on the local network has an IP address.
type Neighbors interface {
	// Watch sends the MAC address of ip each time the kernel reports it, until ctx is done.
	Watch(ctx context.Context, ip netip.Addr) (<-chan string, error)
	// Flush deletes the neighbor entry of ip, so that the kernel resolves it again.
	Flush(ip netip.Addr) error
}

// storagePorts are the master's ports for chunkservers and metaloggers. clientPorts are its ports for mounts.
var (
	storagePorts = []uint16{constants.MasterMetaloggerPort, constants.MasterChunkserverPort}
	clientPorts  = []uint16{constants.MasterClientPort}
)

// localMAC stands for this host in place of a MAC address.
const localMAC = "here"

// minSilence is how long a connection must have been silent to count as stale when this node learns that the address
// has moved. A connection that was active more recently may already lead to the new master. The old master has been
// silent for longer, because its successor had to be granted the epoch, mount the replica and start.
const minSilence = 150 * time.Millisecond

// settleTime has two uses. Epochs that antlerd sees within this time after its first one are treated as history: the
// replicated state is catching up, all clients are already connected, and aborting their connections would turn every
// restart of antlerd into a short outage. It is also the time within which all signals of one failover arrive.
const settleTime = 5 * time.Second

// Reconnector aborts this node's connections to the old master as soon as a new master has the floating address. Their
// owners then reconnect immediately. Otherwise they would notice the failover only when a TCP retransmission reaches
// the new host, and retransmissions back off exponentially.
//
// Any one of three signals is enough:
//
//   - The neighbor table shows a new MAC address for the floating address. This follows the announcement within
//     milliseconds.
//   - The floating address has been added to this node.
//   - If both were missed, a node reports that its master answers in a new epoch. A connection that has been silent
//     since that epoch began has lost its peer.
//
// The connections of chunkservers and metaloggers are aborted earlier, when a new epoch is granted, in which the old
// master has no part. They are then already connecting when the address moves.
//
// The signals of one failover arrive close together, and the later ones find connections to the new master.
// Connections that have received anything since the first signal are therefore kept.
type Reconnector struct {
	Sockets   Sockets
	Neighbors Neighbors
	Events    events.Emitter

	// firstEpochSeen is when the controller first saw any epoch.
	firstEpochSeen time.Time
	// epochSeen is when this node first saw the current epoch. epochIsNew stays true until the connections of the
	// chunkserver and the metalogger have been aborted, for the epoch or for a signal. storageAborted is true after
	// that.
	epoch                      uint64
	epochSeen                  time.Time
	epochIsNew, storageAborted bool
	// signaled is true if the current epoch has had its signal. signaledEarly is true if there has been another signal
	// since, for an epoch that this node has not seen yet.
	signaled, signaledEarly bool
	// ownerMAC is the last known holder of the floating address.
	ownerMAC string
	// lastSignal is when the last signal was acted on.
	lastSignal time.Time
	// localEpoch is the last epoch for which the second signal (the address was added to this node) was acted on.
	localEpoch uint64
}

// Name implements controller.Controller. The name is public, so it keeps its released "moosefs" prefix.
func (*Reconnector) Name() string { return "moosefs.Reconnector" }

// Inputs implements controller.Controller.
func (*Reconnector) Inputs() []controller.Input {
	return []controller.Input{
		resources.Input(resources.NodeConfigType, resources.NodeConfigID),
		resources.Input(resources.AddressStatusType, resources.AddressStatusID),
		resources.Input(resources.AuthorityStatusType, resources.AuthorityStatusID),
		{Namespace: resources.Namespace, Type: resources.NodeReportType, Kind: controller.InputWeak},
	}
}

// Outputs implements controller.Controller.
func (*Reconnector) Outputs() []controller.Output { return nil }

// Run implements controller.Controller.
func (c *Reconnector) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	// ctx outlives this run of the controller.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var macs <-chan string

	for {
		mac := ""

		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case mac = <-macs:
			if mac == "" {
				return fmt.Errorf("watch the neighbor table: netlink subscription closed")
			}
		}

		cfg, err := safe.ReaderGetByID[*resources.NodeConfig](ctx, r, resources.NodeConfigID)
		if err != nil {
			return fmt.Errorf("read configuration: %w", err)
		}

		floating, err := config.FloatingIPv4(cfg.TypedSpec().Cluster)
		if err != nil {
			return err
		}

		if macs == nil {
			macs, err = c.Neighbors.Watch(ctx, floating)
			if err != nil {
				return err
			}
		}

		err = c.reconcile(ctx, r, floating, mac, logger)
		if err != nil {
			return err
		}

		r.ResetRestartBackoff()
	}
}

// reconcile acts on the current state. mac is the MAC address that the kernel has just reported for the floating
// address, or empty.
func (c *Reconnector) reconcile(ctx context.Context, r controller.Reader, floating netip.Addr, mac string, logger *zap.Logger) error {
	local, err := resources.Spec[*resources.AddressStatus](ctx, r, resources.AddressStatusID)
	if err != nil {
		return err
	}

	moved := c.addressMoved(floating, mac, local != nil && slices.Contains(local.Held, floating.String()), logger)

	since, signal, err := c.detectFailover(ctx, r, local, moved)
	if err != nil {
		return err
	}

	switch {
	case signal == "" && c.epochIsNew:
		c.abortStale(floating, storagePorts, time.Now().Add(-minSilence), "new epoch granted", logger)
	case signal != "" && !c.storageAborted:
		c.abortStale(floating, storagePorts, since, signal, logger)
	}

	// From now on, chunkservers and metaloggers may have idle connections to the new master, which must not be
	// aborted.
	c.storageAborted, c.epochIsNew = c.storageAborted || c.epochIsNew || signal != "", false

	if signal != "" {
		c.abortStale(floating, clientPorts, since, signal, logger)
	}

	return nil
}

func (c *Reconnector) abortStale(floating netip.Addr, ports []uint16, since time.Time, signal string, logger *zap.Logger) {
	count, err := c.Sockets.AbortOutbound(floating, ports, since)
	if err != nil {
		// The clients will reconnect on their own, only later.
		logger.Warn("failed to abort connections to the old master", zap.Error(err))
	}

	logger.Debug("checked for connections to the old master",
		zap.String("signal", signal), zap.Duration("silence", time.Since(since)), zap.Int("aborted", count))

	if count > 0 {
		c.Events.Emit(events.ClientsReconnect, c.epoch, fmt.Sprintf("%s: aborted %d connections to the old master", signal, count))
	}
}
