package talos

import "time"

// Talos sends a service SIGKILL 10 s after SIGTERM, and has no setting for that. This is what is
// done meanwhile on a node that goes down, one after the other, and for how long at most:
//
//	TellTime        0.5 s   tell antlerd, once machined has said that the node goes down
//	HandOverTime    5 s     hand over what the node serves, of which SaveTime to save the metadata
//	EndTime         0.75 s  end what runs in antlerd itself
//	ContainersTime  2.25 s  end all containers, of which each has ContainerTime before it is killed
//	RemoveTime      0.5 s   remove antlerd's own container
//	                9 s
//
// What isn't done by then is left undone. That costs the next holder time, as after a power cut,
// and nothing that was acknowledged.
const (
	TellTime       = 500 * time.Millisecond
	HandOverTime   = 5 * time.Second
	SaveTime       = time.Second
	EndTime        = 750 * time.Millisecond
	ContainersTime = 2250 * time.Millisecond
	ContainerTime  = 1500 * time.Millisecond
	RemoveTime     = 500 * time.Millisecond

	// StopTime is the service's, until antlerd has ended.
	StopTime = TellTime + HandOverTime + EndTime + ContainersTime
	// AskTime is for a machined that has not said it before. It answers late then, since
	// everything on the node ends: antlerd goes on after the service has ended, and that is
	// better than not to hand over.
	AskTime = 8 * time.Second
)
