package address

import (
	"context"
	"slices"
	"syscall"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"antler/services/host/wait"
)

// resubscribeDelay is the delay before subscribing to kernel notifications again. A subscription fails when the kernel
// has had to drop notifications for lack of memory.
const resubscribeDelay = time.Second

// Watch implements Network.
func (Kernel) Watch(ctx context.Context) <-chan struct{} {
	// A buffer of one is enough: a notification only triggers a reconcile.
	changed := make(chan struct{}, 1)

	go func() {
		for ctx.Err() == nil {
			watchOnce(ctx, changed)

			_ = wait.Sleep(ctx, resubscribeDelay)
		}
	}()

	return changed
}

// watchOnce forwards kernel notifications until the subscription fails or ctx is done.
func watchOnce(ctx context.Context, changed chan<- struct{}) {
	socket, err := nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR)
	if err != nil {
		return
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	context.AfterFunc(ctx, socket.Close)

	// Changes made before the subscription were not reported.
	notify(changed)

	for {
		messages, _, err := socket.Receive()
		if err != nil {
			return
		}

		if slices.ContainsFunc(messages, isRelevant) {
			notify(changed)
		}
	}
}

// isRelevant accepts every message except RTM_NEWADDR for a floating address, which the kernel sends each time
// LifetimeRefresher extends the lifetime.
func isRelevant(message syscall.NetlinkMessage) bool {
	if message.Header.Type != unix.RTM_NEWADDR {
		return true
	}

	a, known, err := parseAddress(message.Data)

	return err != nil || !known || a.origin != origin
}

func notify(changed chan<- struct{}) {
	select {
	case changed <- struct{}{}:
	default:
	}
}
