package authority

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"antler/services/authority/consensus"
	"antler/services/host/atomicfile"
)

// identity describes a voter's store, and is kept in a file next to the log. It is always saved before anything
// depends on it.
type identity struct {
	// Incarnation is the random ID of the store, created once.
	Incarnation string `json:"incarnation"`
	// ClusterID identifies the cluster for which the store was created.
	ClusterID string `json:"clusterID"`
	// Node is the voter's name. The quorum cannot distinguish two voters with the same name.
	Node string `json:"node,omitempty"`
	// Run is the number of the current run of antlerd. It increases with each run. It is normally the Unix time of the
	// start, so that it still increases after the store is lost.
	Run uint64 `json:"run"`
	// SharedLog is true if the store is that of the raft engine. It is set together with Roster.
	SharedLog bool `json:"sharedLog,omitempty"`
	// Roster has the incarnations of all voters, by name. It is nil until this node first joins Raft.
	Roster map[string]string `json:"roster,omitempty"`
}

const identityFile = "identity.json"

// loadIdentity reads the identity of the store in dir, or creates one if there never was a store. It increments the
// run number and saves the result.
func loadIdentity(dir, clusterID, node string, now time.Time) (identity, error) {
	id, err := readIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		id, err = newIdentity(dir, clusterID)
	}

	if err != nil {
		return identity{}, err
	}

	if id.ClusterID != clusterID {
		return identity{}, fmt.Errorf("use the store in %s: it belongs to cluster %s, not to %s: wipe the node's state, or restore the configuration of its cluster", dir, id.ClusterID, clusterID)
	}

	id.Node, id.Run = node, max(id.Run+1, runAt(now))

	return id, id.save(dir)
}

// checkStoreOwner fails if the store in dir belongs to another node. A node that kept its store but received another
// node's configuration would vote and serve alongside that node. Read errors are ignored here; loadIdentity reports
// them.
func checkStoreOwner(dir, node string) error {
	id, _ := readIdentity(dir)
	if id.Node == "" || id.Node == node {
		return nil
	}

	return fmt.Errorf("use the store in %s: it belongs to node %s, not to %s: give this node its own configuration, or wipe its state", dir, id.Node, node)
}

// runAt returns the run number that the clock suggests for a run that starts now.
func runAt(now time.Time) uint64 { return uint64(max(now.Unix(), 1)) }

func newIdentity(dir, clusterID string) (identity, error) {
	if _, err := os.Lstat(filepath.Join(dir, consensus.LogFile)); err == nil {
		return identity{}, fmt.Errorf("use the store in %s: %s is missing although the log exists: %s", dir, identityFile, consensus.ReplaceAdvice)
	}

	return identity{Incarnation: rand.Text(), ClusterID: clusterID}, nil
}

func readIdentity(dir string) (identity, error) {
	path := filepath.Join(dir, identityFile)

	raw, err := os.ReadFile(path)
	if err != nil {
		return identity{}, fmt.Errorf("read the store's identity: %w", err)
	}

	var id identity
	if err := json.Unmarshal(raw, &id); err != nil {
		return identity{}, fmt.Errorf("read the store's identity from %s: %w: %s", path, err, consensus.ReplaceAdvice)
	}

	if id.Incarnation == "" || id.Run == 0 {
		return identity{}, fmt.Errorf("read the store's identity from %s: it is incomplete: %s", path, consensus.ReplaceAdvice)
	}

	return id, nil
}

// save replaces the file atomically and durably.
func (id identity) save(dir string) error {
	raw, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return fmt.Errorf("encode the store's identity: %w", err)
	}

	if err := atomicfile.Write(filepath.Join(dir, identityFile), raw, 0o600); err != nil {
		return fmt.Errorf("write the store's identity: %w", err)
	}

	return nil
}
