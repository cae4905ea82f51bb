package replication

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"syscall"

	"antler/api/config"
	"antler/api/resources"
	"antler/services/host/blockdev"
	"antler/services/host/command"
)

// inspection is the result of inspecting the backing device. Inspecting never writes.
type inspection struct {
	phase resources.ReplicaPhase
	// problem describes the cause and the next step, if the device is missing or refused.
	problem string
	size    int64
	// consent is the consent under which the device was inspected. The result is invalid under any other.
	consent string
	// previous is the phase from before invalidate was called.
	previous resources.ReplicaPhase
}

// Device inspects and zeroes the backing device. blockdev.Host implements it.
type Device interface {
	// Size returns the size in bytes. The error is fs.ErrNotExist if the device is missing, syscall.EBUSY if it is
	// mounted or otherwise in use, and a *blockdev.TakenError if it belongs to something else.
	Size(path string) (int64, error)
	// Blank reports whether the first and last mebibyte are all zero.
	Blank(path string) (bool, error)
	// Zero makes the whole device read as zeros.
	Zero(ctx context.Context, path string) error
}

// inspector inspects a device that is not attached yet.
type inspector struct {
	device Device
	runner command.Runner
	marker markerFile
}

// inspect determines what may be done with the device. consent is the quorum's consent, or "" if it is unknown.
func (i inspector) inspect(ctx context.Context, path, consent string) (inspection, error) {
	size, err := i.device.Size(path)
	taken := new(blockdev.TakenError)

	switch {
	case errors.As(err, &taken):
		return refuse("replica device %s %s: set node.replica.device to another device", path, taken.By), nil
	case errors.Is(err, fs.ErrNotExist):
		return inspection{phase: resources.ReplicaPhaseMissing, problem: fmt.Sprintf(
			"replica device %s does not exist: connect the disk, or correct node.replica.device in the configuration", path)}, nil
	case errors.Is(err, syscall.EBUSY):
		return refuse("replica device %s is in use (mounted, or claimed by another driver): unmount it, or configure another device", path), nil
	case err != nil:
		return inspection{}, fmt.Errorf("inspect replica device %s: %w", path, err)
	case size < config.MinReplicaSize:
		return refuse("replica device %s has %d MiB, but needs at least %d MiB: configure a larger device", path, size>>20, config.MinReplicaSize>>20), nil
	}

	record, err := i.marker.read()
	if err != nil {
		return inspection{}, err
	}

	signatures, err := i.signatures(ctx, path)
	if err != nil {
		return inspection{}, err
	}

	found, err := i.classify(path, consent, record, signatures)
	found.size = size

	return found, err
}

// classify compares the device's signatures with this node's marker.
func (i inspector) classify(path, consent string, record marker, signatures []signature) (inspection, error) {
	// A replica also shows the signature of its file system: DRBD's metadata is at the end of the device, and the data
	// starts at offset 0.
	hasDRBD := slices.ContainsFunc(signatures, func(s signature) bool { return s.Type == "drbd" })

	// A marker written under a different consent is stale, and proves nothing about the device.
	staleMarker := consent != "" && record.ConsentID != consent

	switch {
	case hasDRBD && record.ConsentID != "" && staleMarker:
		return refuse("replica device %s holds a replica that this node created for another cluster, or before its replica was moved to another node: if its data is not needed, run `antlerctl disk wipe -n NODE %s`",
			path, path), nil
	case hasDRBD && record.ConsentID == "":
		return refuse("replica device %s holds a DRBD replica that this installation did not create (it belongs to another cluster, or this node was reinstalled): if its data is not needed, run `antlerctl disk wipe -n NODE %s`",
			path, path), nil
	case hasDRBD:
		return inspection{phase: resources.ReplicaPhaseDown}, nil
	case len(signatures) > 0:
		return refuse("replica device %s holds %s: if it is not needed, run `antlerctl disk wipe -n NODE %s`",
			path, describeSignatures(signatures), path), nil
	}

	// A crash during creation can leave partial DRBD metadata, which may be overwritten.
	if record.ConsentID != "" && !record.Created && !staleMarker {
		return inspection{phase: resources.ReplicaPhaseBlank}, nil
	}

	blank, err := i.device.Blank(path)
	if err != nil {
		return inspection{}, fmt.Errorf("read replica device %s: %w", path, err)
	}

	if !blank {
		return refuse("replica device %s holds data without a known signature: if it is not needed, run `antlerctl disk wipe -n NODE %s`", path, path), nil
	}

	return inspection{phase: resources.ReplicaPhaseBlank}, nil
}

func refuse(format string, args ...any) inspection {
	return inspection{phase: resources.ReplicaPhaseRefused, problem: fmt.Sprintf(format, args...)}
}

// signature is what wipefs found on a device.
type signature struct {
	Type   string  `json:"type"`
	Offset string  `json:"offset"`
	Label  *string `json:"label"`
}

// signatures lists the device's signatures with wipefs, which knows every file system, RAID and partition table that
// libblkid does. It only reads.
func (i inspector) signatures(ctx context.Context, path string) ([]signature, error) {
	output, err := i.runner.Run(ctx, "wipefs", "--json", "--no-act", path)
	if err != nil {
		return nil, fmt.Errorf("list signatures on replica device %s: %w", path, err)
	}

	return parseSignatures(output)
}

func parseSignatures(output string) ([]signature, error) {
	var found struct {
		Signatures []signature `json:"signatures"`
	}

	// Some versions of wipefs print nothing if there is no signature.
	if strings.TrimSpace(output) == "" {
		return nil, nil
	}

	err := json.Unmarshal([]byte(output), &found)
	if err != nil {
		return nil, fmt.Errorf("parse wipefs output: %w", err)
	}

	return found.Signatures, nil
}

func describeSignatures(signatures []signature) string {
	words := make([]string, 0, len(signatures))

	for _, s := range signatures {
		word := s.Type
		if s.Label != nil && *s.Label != "" {
			word += fmt.Sprintf(" (%q)", *s.Label)
		}

		words = append(words, word+" at "+s.Offset)
	}

	return strings.Join(words, ", ")
}
