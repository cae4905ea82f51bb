package config

import (
	"errors"
	"fmt"
)

// Reasons for which a valid configuration cannot replace the one that a node has.
var (
	// ErrOtherNode marks the file of another node or cluster.
	ErrOtherNode = errors.New("the file is for another node")
	// ErrOtherEngine marks a file with another replication engine.
	ErrOtherEngine = errors.New("the replication engine of an existing cluster cannot be changed")
	// ErrOtherCA marks a file with another certificate authority.
	ErrOtherCA = errors.New("the file was generated with another CA than this node's, so nodes that keep the current CA would not trust this node")
)

// OtherEngineHint is the next step after ErrOtherEngine.
const OtherEngineHint = "set metadata.replication back, or create a new cluster and restore a metadata backup into it"

// CheckIdentity returns an error that wraps ErrOtherNode, ErrOtherEngine or ErrOtherCA if next would change the node's
// identity.
func (c *Config) CheckIdentity(next *Config) error {
	if next.Node.Name != c.Node.Name || next.Cluster.ID != c.Cluster.ID {
		return fmt.Errorf("%w: it describes %s of cluster %s (ID %s), but this is %s of cluster %s (ID %s)", ErrOtherNode,
			next.Node.Name, next.Cluster.Name, next.Cluster.ID, c.Node.Name, c.Cluster.Name, c.Cluster.ID)
	}

	if from, to := c.Cluster.Replication(), next.Cluster.Replication(); from != to {
		return fmt.Errorf("%w: the file has %s, but cluster %s uses %s", ErrOtherEngine, to, c.Cluster.Name, from)
	}

	if next.PKI.CA != c.PKI.CA {
		return ErrOtherCA
	}

	return nil
}
