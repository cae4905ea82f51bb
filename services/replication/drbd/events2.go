package drbd

import (
	"strconv"
	"strings"

	"antler/api/resources"
)

// event is one line of `drbdsetup events2`, for example
//
//	change peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:Off peer-disk:DUnknown
//
// A change event names the object and its changed fields, of which there may be none.
type event struct {
	// verb is exists, create, change, destroy, call or response.
	verb string
	// object is resource, connection, device, peer-device or helper. "-" ends the initial listing.
	object string
	fields map[string]string
}

// parseEvent parses one line. It returns false if the line is not an event.
func parseEvent(line string) (event, bool) {
	words := strings.Fields(line)
	if len(words) < 2 {
		return event{}, false
	}

	e := event{verb: words[0], object: words[1], fields: map[string]string{}}

	for _, word := range words[2:] {
		key, value, found := strings.Cut(word, ":")
		if !found {
			return event{}, false
		}

		e.fields[key] = value
	}

	return e, true
}

// apply returns the state after the event.
func (s State) apply(e event) State {
	if e.verb == "exists" && e.object == "-" {
		s.Known = true

		return s
	}

	if name, named := e.fields["name"]; named && name != ResourceName {
		return s
	}

	switch e.object {
	case "resource":
		return s.applyResource(e)
	case "connection":
		return s.applyConnection(e)
	case "device":
		return s.applyDevice(e)
	case "peer-device":
		return s.applyPeerDevice(e)
	case "helper":
		// The split-brain helper needs no answer, so its event is enough; only fence-peer reaches antlerd through the
		// handler. Ignore the earlier initial-split-brain helper. DRBD also calls it for a split brain that it then
		// resolves by the operator's decision, and the call follows the Connected event, because 8.4 reports a
		// connection when its handshake begins.
		if e.verb == "call" && e.fields["helper"] == "split-brain" {
			s.SplitBrain = true
		}
	}

	return s
}

func (s State) applyResource(e event) State {
	if e.verb == "destroy" {
		return State{Known: s.Known}
	}

	s.Exists = true

	setField(e, "role", &s.Role)
	setField(e, "suspended", &s.Suspended)

	if s.Suspended == "no" {
		s.Suspended = ""
	}

	return s
}

func (s State) applyConnection(e event) State {
	// DRBD 8.4 destroys a connection when it stops trying to connect.
	if e.verb == "destroy" {
		s.Connection, s.PeerRole = StandAlone, ""

		return s
	}

	// A primary is also refused by another primary, which is normal during a failover.
	if s.Connection == Connecting && e.fields["connection"] == Disconnecting && s.Role == resources.RoleSecondary {
		s.Refusals++
	}

	setField(e, "connection", &s.Connection)
	setField(e, "role", &s.PeerRole)

	if e.fields["connection"] == Connected {
		s.SplitBrain, s.Refusals = false, 0
		s.Connects++
	}

	return s
}

func (s State) applyDevice(e event) State {
	if e.verb == "destroy" {
		s.Disk = ""

		return s
	}

	before := s.Disk
	setField(e, "disk", &s.Disk)

	if !DiskAttached(before) && DiskAttached(s.Disk) {
		s.DiskFailures = 0
	}

	setNumber(e, "size", &s.Size)

	if quorum, found := e.fields["quorum"]; found {
		s.Quorate = quorum == "yes"
	}

	if s.Disk == DiskFailed && before != DiskFailed {
		s.DiskFailures++
	}

	return s
}

func (s State) applyPeerDevice(e event) State {
	if e.verb == "destroy" {
		s.PeerDisk, s.Replication = "", ""

		return s
	}

	before := s.Replication
	setField(e, "peer-disk", &s.PeerDisk)
	setField(e, "replication", &s.Replication)

	if strings.HasPrefix(before, VerifyPrefix) && s.Replication == Established {
		s.Verifies++
	}

	setNumber(e, "out-of-sync", &s.OutOfSync)

	return s
}

func setField[T ~string](e event, key string, to *T) {
	if value, found := e.fields[key]; found {
		*to = T(value)
	}
}

func setNumber(e event, key string, to *uint64) {
	if number, err := strconv.ParseUint(e.fields[key], 10, 64); err == nil {
		*to = number
	}
}

// ParseEvents returns the state after all lines of events2 output. It skips lines that are not events.
func ParseEvents(lines string) State {
	var k State

	for line := range strings.Lines(lines) {
		if e, ok := parseEvent(line); ok {
			k = k.apply(e)
		}
	}

	return k
}
