package lab

import (
	"context"
	"fmt"
	"os/exec"

	antlerv1 "antler/api/antler/v1"
	"antler/image/layout"
	"antler/image/slots"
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

// CopyImage copies a disk image and appends arguments to the kernel command line in its boot entry. The boot loader
// uses that entry, and so does a node that is upgraded to the copy.
func CopyImage(ctx context.Context, from, to, arguments string) error {
	output, err := exec.CommandContext(ctx, "cp", "--sparse=always", "--reflink=auto", from, to).CombinedOutput()
	if err != nil {
		return fmt.Errorf("copy %s: %w: %s", from, err, output)
	}

	const name = layout.SlotA + "/" + slots.EntryFile

	entry, err := readBoot(ctx, to, name)
	if err != nil {
		return err
	}

	original, err := slots.ParseEntry([]byte(entry))
	if err != nil {
		return fmt.Errorf("read the boot entry of %s: %w", from, err)
	}

	return writeBoot(ctx, to, name, string(slots.Entry(original+" "+arguments)))
}
