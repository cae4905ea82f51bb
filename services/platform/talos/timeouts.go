package talos

import "time"

// Talos sends a service SIGKILL 10 s after SIGTERM, and this is not configurable. During a host shutdown, the
// following steps run in sequence within that time:
//
//	NotifyTimeout      0.5 s   notify antlerd, once machined has reported the shutdown
//	HandoverTimeout    5 s     hand over the active role, including SaveTimeout to save the metadata
//	ExitTimeout        0.75 s  stop antlerd's own goroutines
//	ContainersTimeout  2.25 s  stop all containers; each is killed after ContainerTimeout
//	RemoveTimeout      0.5 s   remove antlerd's own container
//	total              9 s
//
// Work that does not finish in time is abandoned. As after a power cut, that delays the next holder but loses no
// acknowledged write.
const (
	NotifyTimeout     = 500 * time.Millisecond
	HandoverTimeout   = 5 * time.Second
	SaveTimeout       = time.Second
	ExitTimeout       = 750 * time.Millisecond
	ContainersTimeout = 2250 * time.Millisecond
	ContainerTimeout  = 1500 * time.Millisecond
	RemoveTimeout     = 500 * time.Millisecond

	// StopTimeout is how long the service waits for antlerd to exit.
	StopTimeout = NotifyTimeout + HandoverTimeout + ExitTimeout + ContainersTimeout
	// StageTimeout limits the query to machined if the watch has not reported the shutdown. machined answers late
	// then, because everything on the node is stopping. antlerd may have to continue after the service has exited,
	// which is better than not handing over.
	StageTimeout = 8 * time.Second
)
