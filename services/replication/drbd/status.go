package drbd

import (
	"encoding/json"
	"fmt"
	"strings"

	"antler/api/resources"
)

// jsonStatus is the part of `drbdsetup status --json` that antlerd uses.
type jsonStatus struct {
	Name             string                `json:"name"`
	Role             resources.ReplicaRole `json:"role"`
	SuspendedUser    bool                  `json:"suspended-user"`
	SuspendedNoData  bool                  `json:"suspended-no-data"`
	SuspendedFencing bool                  `json:"suspended-fencing"`
	SuspendedQuorum  bool                  `json:"suspended-quorum"`
	Devices          []struct {
		DiskState string `json:"disk-state"`
		Size      uint64 `json:"size"`
	} `json:"devices"`
	Connections []struct {
		ConnectionState string                `json:"connection-state"`
		PeerRole        resources.ReplicaRole `json:"peer-role"`
		PeerDevices     []struct {
			ReplicationState string `json:"replication-state"`
			PeerDiskState    string `json:"peer-disk-state"`
			OutOfSync        uint64 `json:"out-of-sync"`
		} `json:"peer_devices"`
	} `json:"connections"`
}

// parseStatus parses the output of `drbdsetup status --json`. More than one volume or peer is an error, because the
// state of one must not be mistaken for that of another.
func parseStatus(output string) (State, error) {
	var all []jsonStatus

	err := json.Unmarshal([]byte(output), &all)
	if err != nil {
		return State{}, fmt.Errorf("parse drbdsetup status: %w", err)
	}

	out := State{Known: true}

	for _, r := range all {
		if r.Name != ResourceName {
			continue
		}

		if len(r.Devices) > 1 || len(r.Connections) > 1 {
			return State{}, fmt.Errorf("parse drbdsetup status: %s has %d volumes and %d peers: antlerd did not configure it",
				ResourceName, len(r.Devices), len(r.Connections))
		}

		out.Exists, out.Role, out.Suspended = true, r.Role, r.suspended()

		for _, d := range r.Devices {
			out.Disk, out.Size = d.DiskState, d.Size
		}

		for _, c := range r.Connections {
			out.Connection, out.PeerRole = c.ConnectionState, c.PeerRole

			for _, p := range c.PeerDevices {
				out.Replication, out.PeerDisk, out.OutOfSync = p.ReplicationState, p.PeerDiskState, p.OutOfSync
			}
		}
	}

	return out, nil
}

// suspended returns the suspend reasons in the format of events2.
func (r jsonStatus) suspended() string {
	var words []string

	for _, reason := range []struct {
		is   bool
		word string
	}{
		{r.SuspendedUser, "user"}, {r.SuspendedNoData, "no-data"},
		{r.SuspendedFencing, resources.SuspendedFencing}, {r.SuspendedQuorum, resources.SuspendedQuorum},
	} {
		if reason.is {
			words = append(words, reason.word)
		}
	}

	return strings.Join(words, ",")
}
