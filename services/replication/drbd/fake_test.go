package drbd

import (
	"context"
	"strings"

	"antler/api/resources"
	"antler/services/host/command"
)

// stubRunner records drbdsetup commands and returns the same output for all of them.
type stubRunner struct {
	command.Runner

	output string
	// fail is a command that fails.
	fail     string
	commands []string
}

func (r *stubRunner) Run(_ context.Context, args ...string) (string, error) {
	line := strings.TrimPrefix(strings.Join(args, " "), "drbdsetup ")
	r.commands = append(r.commands, line)

	if line == r.fail {
		return "", &command.Error{Command: args, Code: 11, Output: "busy"}
	}

	return r.output, nil
}

// moduleOf returns a Module of the given version.
func moduleOf(version resources.DRBDVersion) *Module {
	m := NewModule("")
	m.version.Store(&version)

	return m
}

// healthyPair returns the events2 listing of a healthy pair in which this node has the given role.
func healthyPair(role resources.ReplicaRole) []string {
	return []string{
		"exists resource name:meta role:" + string(role) + " suspended:no",
		"exists connection name:meta peer-node-id:0 conn-name:peer connection:Connected role:Secondary",
		"exists device name:meta volume:0 minor:0 disk:UpToDate",
		"exists peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:Established peer-disk:UpToDate",
	}
}

func suspendedPrimary() []string {
	return []string{
		"exists resource name:meta role:Primary suspended:fencing",
		"exists connection name:meta peer-node-id:0 conn-name:peer connection:Connecting role:Unknown",
		"exists device name:meta volume:0 minor:0 disk:UpToDate",
		"exists peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:Off peer-disk:DUnknown",
	}
}
