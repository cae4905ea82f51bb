package daemon

import (
	"time"

	"antler/api/constants"
	"antler/services/host/process"
	"antler/services/metadata"
	"antler/services/node"
)

const (
	watchdogFeed = 3 * time.Second
	// fenceReportTimeout bounds the reporting of a self-fence. It is a small part of the fence deadline.
	fenceReportTimeout = 50 * time.Millisecond
)

func (d *antlerd) fenceController() *node.FenceController {
	d.watchdog = node.NewWatchdog(constants.WatchdogDevice, d.timing.WatchdogTimeout)

	// The previous antlerd may have left the watchdog armed. Otherwise WatchdogController arms it once the feeder is
	// running: a node's first start waits for kernel modules before that, which can take longer than the watchdog
	// timeout.
	if !node.WatchdogIdle(node.WatchdogState) {
		_ = d.armWatchdog()
	}

	d.fencer = &node.FenceController{
		Master: metadata.Container, MayRunUntil: d.authority.MayRunUntil, GuardedUntil: d.authority.GuardedUntil,
		Deadline: d.timing.FenceDeadline, EventDelay: fenceReportTimeout, FeedInterval: watchdogFeed,
		Reset: node.Reset, Events: d.events, Now: time.Now, CanAnswer: process.CanAnswer, Feed: d.watchdog.Feed,
	}

	return d.fencer
}

// selfFence resets this node, provided that another node can take over.
func (d *antlerd) selfFence(why string) error {
	if !d.authority.PeerCanTakeOver() {
		return nil
	}

	return d.fencer.Fence(why, d.logger)
}

// armWatchdog arms the watchdog, and only then offers the guard: the guarantee to self-fence in time depends on it.
func (d *antlerd) armWatchdog() error {
	err := d.watchdog.Arm()
	if err == nil && d.servesKubelet() {
		d.authority.OfferGuard(d.config.Cluster.Kubernetes.DeadNode.GuardTimeout())
	}

	return err
}
