package lab

// Shell commands that print process IDs, and fail if there are none. They go by the process name, because pidof would
// take a standby for the master: it is the same program.
const (
	// MasterPIDs finds mfsmaster and its children.
	MasterPIDs = "echo $(grep -lsx mfsmaster /proc/[0-9]*/comm | cut -d/ -f3) | grep ."
	// StandbyPIDs finds the mfsmaster that has not been started, with or without a follower.
	StandbyPIDs = "echo $(grep -lsx mfsfollower /proc/[0-9]*/comm | cut -d/ -f3) | grep ."
)

// SignalMaster returns the shell command that sends a signal, such as "KILL", to mfsmaster and its children.
func SignalMaster(signal string) string { return "kill -" + signal + " $(" + MasterPIDs + ")" }
