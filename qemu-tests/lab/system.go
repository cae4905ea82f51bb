package lab

import (
	"context"
	"fmt"

	antlerv1 "antler/api/antler/v1"
)

// UpgradeResult is the JSON output of `antlerctl node upgrade`.
type UpgradeResult struct {
	Node    string `json:"node"`
	Version string `json:"version"`
	Slot    string `json:"slot"`
	Changed bool   `json:"changed"`
}

// System returns the version, slot and trial state of the system that the machine runs.
func (c *Cluster) System(ctx context.Context, m *Machine) (*antlerv1.GetSystemResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	conn, err := c.Dial(m)
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	system, err := antlerv1.NewNodeServiceClient(conn).GetSystem(ctx, &antlerv1.GetSystemRequest{})
	if err != nil {
		return nil, fmt.Errorf("get the system of %s: %w", m.Name, err)
	}

	return system, nil
}
