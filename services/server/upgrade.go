package server

import (
	"context"
	"errors"
	"fmt"
	"io"

	antlerv1 "antler/api/antler/v1"
	"antler/api/constants"
	"antler/api/events"
	"antler/api/reasons"
	"antler/api/resources"
	"antler/image/slots"
	"antler/services/health"
	"antler/services/operations/apierror"
	"antler/services/platform/appliance/upgrade"
)

// Systems manages the node's A/B system slots.
type Systems interface {
	// Inspect describes the running system and the one that boots next.
	Inspect() (upgrade.Info, error)
	// Upgrade writes the inactive slot and schedules a trial boot of it. If mayTry fails after the write, it schedules
	// nothing and returns that error.
	Upgrade(ctx context.Context, system upgrade.Image, data io.Reader, progress upgrade.Progress, mayTry func(context.Context) error) (slot string, err error)
	// Restart reboots the machine gracefully.
	Restart() error
}

// GetSystem implements antlerv1.NodeServiceServer.
func (n *nodeService) GetSystem(ctx context.Context, request *antlerv1.GetSystemRequest) (*antlerv1.GetSystemResponse, error) {
	if n.server.options.Systems == nil {
		return n.UnimplementedNodeServiceServer.GetSystem(ctx, request)
	}

	info, err := n.server.options.Systems.Inspect()
	if err != nil {
		return nil, apierror.Wrap(err, "inspect the system")
	}

	return &antlerv1.GetSystemResponse{
		Node: n.server.options.Config.Node.Name, Version: constants.Version, BootId: info.BootID,
		Slot: info.Boot.Slot, DefaultSlot: info.State.Slot, Trial: info.Boot.Trial && info.State.Slot != info.Boot.Slot,
		Missing: info.Unmet, LastUpgrade: info.LastUpgrade, NotUpgradable: info.NotUpgradable, Root: info.Root,
	}, nil
}

// Upgrade implements antlerv1.NodeServiceServer.
func (n *nodeService) Upgrade(stream antlerv1.NodeService_UpgradeServer) error {
	if n.server.options.Systems == nil {
		return n.UnimplementedNodeServiceServer.Upgrade(stream)
	}

	first, err := stream.Recv()
	if err != nil {
		return err
	}

	begin := first.GetBegin()
	if begin == nil {
		return apierror.BadField("begin", "is required in the first request")
	}

	err = n.server.operations.CheckRestart(stream.Context(), "")
	if err != nil {
		return err
	}

	err = n.checkKeepsK3s(stream.Context(), begin.GetArguments())
	if err != nil {
		return err
	}

	err = n.checkK3sVersion(stream.Context(), begin.GetArguments())
	if err != nil {
		return err
	}

	// Writing takes minutes, and the cluster may need this node by then.
	mayTry := func(ctx context.Context) error {
		return n.server.operations.CheckRestart(ctx, "the new system was written, but no trial boot is scheduled: ")
	}

	slot, err := n.server.options.Systems.Upgrade(stream.Context(), systemFromAPI(begin), &upgradeReader{stream: stream}, n.progress(stream), mayTry)
	if errors.Is(err, upgrade.ErrRefused) {
		return apierror.Precondition(reasons.UpgradeRefused, err.Error(), "")
	}

	if err != nil {
		return apierror.Wrap(err, "upgrade "+n.server.options.Config.Node.Name)
	}

	n.server.options.Events.Emit(events.NodeUpgrade, 0, fmt.Sprintf("wrote a new system to slot %s; rebooting for a trial boot", slot))

	err = stream.Send(&antlerv1.UpgradeResponse{Done: true, Slot: slot})
	if err != nil {
		// The caller has disconnected. The operator can reboot the node later.
		return err
	}

	return apierror.Wrap(n.server.options.Systems.Restart(), "upgrade "+n.server.options.Config.Node.Name)
}

// checkKeepsK3s rejects a system without k3s on a node that runs k3s. The node would lose all its pods, and the trial boot
// would still pass.
func (n *nodeService) checkKeepsK3s(ctx context.Context, arguments string) error {
	k3s, err := resources.Spec[*resources.K3sStatus](ctx, n.server.options.State, resources.K3sStatusID)
	if err != nil {
		return apierror.Wrap(err, "read the k3s status")
	}

	if k3s == nil || k3s.Error != "" || slots.HasK3s(arguments) {
		return nil
	}

	return apierror.Precondition(reasons.UpgradeRefused, "this node runs k3s, but the new system does not declare that it includes k3s; nothing was changed",
		"build the image with K3S=, or remove node.k3s from this node's antler.yaml and restart the node first")
}

// checkK3sVersion rejects a system whose k3s version violates the Kubernetes version skew policy.
func (n *nodeService) checkK3sVersion(ctx context.Context, arguments string) error {
	status, err := n.server.observer.Status(ctx)
	if err != nil {
		return apierror.Wrap(err, "get status")
	}

	cause, advice := health.K3sVersionBlocker(status, n.server.options.Config.Node.Name, slots.K3sVersion(arguments))
	if cause == "" {
		return nil
	}

	return apierror.Precondition(reasons.UpgradeRefused, cause+"; nothing was changed", advice)
}

func systemFromAPI(begin *antlerv1.UpgradeRequest_Begin) upgrade.Image {
	return upgrade.Image{
		Arguments: begin.GetArguments(),
		RootSize:  int64(begin.GetRootSize()), KernelSize: int64(begin.GetKernelSize()), InitrdSize: int64(begin.GetInitrdSize()),
		KernelSHA256: begin.GetKernelSha256(), InitrdSHA256: begin.GetInitrdSha256(),
	}
}

// progressInterval is the number of bytes between two progress replies.
const progressInterval = 4 << 20

func (n *nodeService) progress(stream antlerv1.NodeService_UpgradeServer) upgrade.Progress {
	var (
		lastStep string
		lastDone int64
	)

	return func(step string, done, total int64) {
		if step == lastStep && done-lastDone < progressInterval && done != total {
			return
		}

		lastStep, lastDone = step, done

		// If the stream is broken, the next read reports it.
		_ = stream.Send(&antlerv1.UpgradeResponse{Step: step, DoneBytes: uint64(done), TotalBytes: uint64(total)})
	}
}

// upgradeReader reads the data of consecutive requests as one stream.
type upgradeReader struct {
	stream antlerv1.NodeService_UpgradeServer
	rest   []byte
}

// Read implements io.Reader.
func (r *upgradeReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		request, err := r.stream.Recv()
		if err != nil {
			return 0, err
		}

		r.rest = request.GetData()
	}

	n := copy(p, r.rest)
	r.rest = r.rest[n:]

	return n, nil
}
