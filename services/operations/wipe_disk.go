package operations

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/events"
	"antler/api/reasons"
	"antler/api/resources"
	"antler/services/health"
	"antler/services/host/blockdev"
	"antler/services/operations/apierror"
)

// Disks accesses this node's block devices. blockdev.Disks implements it.
type Disks interface {
	List(ctx context.Context) ([]blockdev.Disk, error)
	Describe(ctx context.Context, path string) (blockdev.Disk, error)
	// Wipe makes an unused device blank, unless approve returns an error.
	Wipe(ctx context.Context, path string, approve func(blockdev.Disk) error) error
}

// Labels of the file systems that antlerd creates.
const (
	replicaLabel = "antler-meta"
	chunksLabel  = "antler-chunks"
)

// ListDisks returns this node's disks and partitions.
func (r *Runner) ListDisks(ctx context.Context) (*antlerv1.ListDisksResponse, error) {
	disks, err := r.options.Disks.List(ctx)
	if err != nil {
		return nil, apierror.Wrap(err, "list disks")
	}

	reply := &antlerv1.ListDisksResponse{Node: r.options.Config.Node.Name}
	for _, disk := range disks {
		reply.Disks = append(reply.Disks, r.diskMessage(disk))
	}

	reply.Stores, err = r.ListChunkStores(ctx)

	return reply, err
}

// WipeDisk makes a device of this node blank. Without Destroy it returns only the plan.
func (r *Runner) WipeDisk(ctx context.Context, operator string, request *antlerv1.WipeDiskRequest) (*antlerv1.WipeDiskResponse, error) {
	device := request.GetDevice()
	if !strings.HasPrefix(path.Clean(device), "/dev/") {
		return nil, apierror.BadField("device", fmt.Sprintf("%q is not a path below /dev", device))
	}

	if request.GetDestroy() == "" {
		disk, err := r.options.Disks.Describe(ctx, device)
		if err != nil {
			return nil, r.diskError(device, err)
		}

		return r.planWipe(ctx, disk, request.GetAllowLastReplica())
	}

	if err := requireReason(request.GetReason()); err != nil {
		return nil, err
	}

	var approved *antlerv1.WipeDiskResponse

	err := r.options.Disks.Wipe(ctx, device, func(disk blockdev.Disk) error {
		plan, err := r.planWipe(ctx, disk, request.GetAllowLastReplica())
		if err != nil {
			return err
		}

		if plan.GetContentId() != request.GetDestroy() {
			return apierror.Precondition(reasons.DiskChanged,
				fmt.Sprintf("%s on %s does not have the content %q; nothing was wiped", disk.Path, plan.GetNode(), request.GetDestroy()),
				"repeat the dry run to see what the device holds now")
		}

		approved = plan

		return nil
	})

	// A wipe that fails midway has destroyed data too.
	if approved != nil {
		r.recordWipe(approved, operator, request.GetReason(), err)
	}

	if err != nil {
		return nil, r.diskError(device, err)
	}

	approved.Done = true

	return approved, nil
}

func (r *Runner) recordWipe(plan *antlerv1.WipeDiskResponse, operator, reason string, err error) {
	message := fmt.Sprintf("%s wiped %s (destroyed: %s): %s",
		operator, plan.GetDisk().GetDevice(), orNone(strings.Join(plan.GetDestroyed(), "; ")), reason)
	if err != nil {
		message += "; the wipe did not finish: " + err.Error()
	}

	r.options.Events.Emit(events.DiskWiped, 0, message)
}

// diskError converts an error of Disks to an API error.
func (r *Runner) diskError(device string, err error) error {
	node := r.options.Config.Node.Name
	taken := new(blockdev.TakenError)

	switch {
	case errors.As(err, &taken):
		return apierror.Precondition(reasons.DiskInUse, fmt.Sprintf("%s on %s %s; nothing was wiped", device, node, taken.By),
			fmt.Sprintf("`antlerctl disk list -n %s` shows the unused devices", node))
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, blockdev.ErrNotBlockDevice):
		return apierror.BadField("device", fmt.Sprintf("%s has no disk or partition %q: see `antlerctl disk list -n %s`", node, device, node))
	default:
		return apierror.Wrap(err, fmt.Sprintf("wipe %s on %s", device, node))
	}
}

// planWipe returns what a wipe would destroy, or an API error if the device must not be wiped.
func (r *Runner) planWipe(ctx context.Context, disk blockdev.Disk, allowLastReplica bool) (*antlerv1.WipeDiskResponse, error) {
	if disk.Unavailable != "" {
		return nil, r.diskError(disk.Path, &blockdev.TakenError{By: disk.Unavailable})
	}

	view, err := r.view(ctx, "wipe "+disk.Path)
	if err != nil {
		return nil, err
	}

	node, current := r.options.Config.Node.Name, currentReplica(view)

	shared := holdsReplicaDirectory(disk, r.options.Config.ReplicaLocation())
	last := current == "" && (shared || mayHoldReplica(disk, r.options.Config.Node.Replica.Device, view))
	if last && !allowLastReplica {
		return nil, apierror.Precondition(reasons.LastReplica,
			fmt.Sprintf("%s on %s may hold the only current copy of the metadata: no node is active with an UpToDate replica; nothing was wiped", disk.Path, node),
			"retry when `antlerctl status` shows an active node; to start over and lose all files of that cluster, add --allow-last-replica (docs/runbooks/wipe-disk.md)")
	}

	content, losses := node+" "+disk.Digest, wipeLosses(disk, current)
	if shared {
		losses = append(losses, "the metadata replica on this chunk store, if it has one, and with it the node's vote (see `antlerctl node replace`)")
	}

	// An ID from a dry run that did not show this loss must not confirm it.
	if last {
		content += " last replica"

		losses = append(losses, lastReplicaLoss)
	}

	id := sha256.Sum256([]byte(content))

	return &antlerv1.WipeDiskResponse{
		Node: node, Disk: r.diskMessage(disk), ContentId: fmt.Sprintf("%x", id[:6]), Destroyed: losses, LastReplica: last,
	}, nil
}

const lastReplicaLoss = "possibly the last copy of a cluster's metadata: without it or a backup, ALL FILES of that cluster are lost, even if the chunks remain"

// currentReplica returns the node that serves from a complete local replica, or "". That replica is attached, so it
// cannot be the device to be wiped.
func currentReplica(view health.View) string {
	active := view.ActiveNode()
	if !view.Authority.HaveQuorum || !slices.Contains(view.Authority.UpToDate, active) ||
		view.Reports[active].Report.Replica.Disk != resources.DiskUpToDate {
		return ""
	}

	return active
}

// holdsReplicaDirectory reports whether the device is, or contains, a chunk store where this node keeps its replica.
func holdsReplicaDirectory(disk blockdev.Disk, replica config.ReplicaLocation) bool {
	return slices.ContainsFunc(disk.Signatures, func(s blockdev.Signature) bool {
		return s.Label == chunksLabel && blockdev.Disk{Path: s.Device}.Is(replica.Device)
	})
}

// mayHoldReplica reports whether the device or one of its partitions may hold MooseFS metadata. A replica counts even
// if this cluster has no metadata yet: it is the only copy if all nodes were reinstalled.
func mayHoldReplica(disk blockdev.Disk, replicaDevice string, view health.View) bool {
	if slices.ContainsFunc(disk.Signatures, func(s blockdev.Signature) bool { return s.Type == "drbd" || s.Label == replicaLabel }) {
		return true
	}

	hadCurrent := view.Authority.Formatted && slices.Contains(view.Authority.UpToDate, view.Self)
	if disk.Blank || view.Authority.HaveQuorum && !hadCurrent {
		return false
	}

	// Unrecognized data on the configured device may be a replica with damaged superblocks.
	return slices.ContainsFunc(append([]string{disk.Path}, disk.Partitions...), func(device string) bool {
		return blockdev.Disk{Path: device}.Is(replicaDevice) &&
			!slices.ContainsFunc(disk.Signatures, func(s blockdev.Signature) bool { return s.Device == device })
	})
}

// wipeLosses lists what a wipe destroys. current is the node with the current replica, or "".
func wipeLosses(disk blockdev.Disk, current string) []string {
	var losses []string

	for _, signature := range disk.Signatures {
		loss := signature.Type
		if signature.Label != "" {
			loss += fmt.Sprintf(" %q", signature.Label)
		}

		loss += " on " + signature.Device

		switch signature.Label {
		case replicaLabel:
			loss += ", a metadata replica"
			if current != "" {
				loss += " (this cluster's current one is on " + current + ")"
			}
		case chunksLabel:
			loss += ", a chunk store (files whose chunks have no other copy are lost)"
		}

		// A partition table has several signatures.
		if !slices.Contains(losses, loss) {
			losses = append(losses, loss)
		}
	}

	const unrecognized = "data without a known signature on "

	for _, partition := range disk.Unrecognized {
		losses = append(losses, unrecognized+partition)
	}

	if len(losses) == 0 && !disk.Blank {
		return []string{unrecognized + disk.Path}
	}

	return losses
}

func (r *Runner) diskMessage(disk blockdev.Disk) *antlerv1.Disk {
	out := &antlerv1.Disk{Device: disk.Path, SizeBytes: uint64(disk.Size), Unavailable: disk.Unavailable, Blank: disk.Blank}

	for _, link := range disk.Links {
		out.Links = append(out.Links, strings.ToValidUTF8(link, "?"))
	}

	for _, s := range disk.Signatures {
		out.Signatures = append(out.Signatures, &antlerv1.DiskSignature{Device: s.Device, Type: s.Type, Label: s.Label, Uuid: s.UUID})
	}

	switch node := r.options.Config.Node; {
	case disk.Contains(node.Replica.Device):
		out.ConfiguredAs = "replica"
	case disk.Contains(r.options.Config.ReplicaLocation().Device):
		out.ConfiguredAs = "replica,chunks"
	case slices.ContainsFunc(node.Chunks, func(store config.ChunkStore) bool { return disk.Contains(store.Device) }):
		out.ConfiguredAs = "chunks"
	}

	return out
}
