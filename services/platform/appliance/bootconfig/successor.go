package bootconfig

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"antler/api/config"
	"antler/image/layout"
)

// ForceFile confirms a change of the CA or the floating address. It may be empty, and applies to one import.
const ForceFile = "antler-force.txt"

// forceRequests returns the paths of ForceFile in dir. Some operating systems hide the extension or append another.
func forceRequests(dir string) []string {
	var paths []string

	for _, name := range []string{ForceFile, "antler-force", ForceFile + ".txt"} {
		path := filepath.Join(dir, name)
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			paths = append(paths, path)
		}
	}

	return paths
}

// removeForceRequests removes ForceFile, so that it does not confirm a later mistake.
func removeForceRequests(boot Partition) error {
	for _, path := range forceRequests(boot.Dir()) {
		err := boot.MakeWritable()
		if err == nil {
			err = os.Remove(path)
		}

		if err != nil {
			return fmt.Errorf("remove %s: %w", ForceFile, err)
		}
	}

	return nil
}

// checkSuccessor runs those checks of `antlerctl node configure` that need no quorum. last is nil on a new node.
//
// force does not allow another node's file or another engine: the Raft log and the replica on this machine belong to
// this node and its engine.
func checkSuccessor(last, next *config.Config, force bool) error {
	const confirm = "put an empty file named " + ForceFile + " next to " + File

	if last == nil {
		return nil
	}

	err := last.CheckIdentity(next)

	switch {
	case errors.Is(err, config.ErrOtherNode):
		return fmt.Errorf("%w: copy this node's own file to %s; or, to erase this node's state and make it the other node, put an empty file named %s next to %s",
			err, File, layout.ResetFile, File)
	case errors.Is(err, config.ErrOtherEngine):
		return fmt.Errorf("%w: %s", err, config.OtherEngineHint)
	case force:
		return nil
	case err != nil:
		return fmt.Errorf("%w: generate it with this cluster's ca.yaml; or, if all nodes get the new CA, %s", err, confirm)
	}

	if from, to, none := last.ReplicaLocation(), next.ReplicaLocation(), (config.ReplicaLocation{}); from != to && from != none && to != none {
		return fmt.Errorf("the replica would move from %s to %s, and nothing copies it there: keep the first chunk device and replica.path; "+
			"or, to rebuild this one replica from the other nodes, %s", from, to, confirm)
	}

	// Both configurations have been validated.
	from, _ := config.FloatingIPv4(last.Cluster)
	to, _ := config.FloatingIPv4(next.Cluster)

	if from != to {
		return fmt.Errorf("the floating address would change from %s to %s, which stops service until all nodes have the new one: to confirm, %s", from, to, confirm)
	}

	return nil
}
