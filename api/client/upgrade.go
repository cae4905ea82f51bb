package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
)

// UpgradeTimeout is the default timeout for upgrading one node.
const UpgradeTimeout = 45 * time.Minute

// uploadChunkSize is the amount of image data in one request.
const uploadChunkSize = 1 << 20

// Image is the system of an Antler disk image. The package antler/image/flash extracts its parts.
type Image struct {
	// Root identifies the root file system as the kernel command line does. A node with the same root already runs
	// this system.
	Root string
	// Header holds the kernel command line, and the sizes and checksums of the parts.
	Header *antlerv1.UpgradeRequest_Begin
	// Data yields the root file system, the kernel and the initrd, in that order. The upgrade closes it.
	Data io.ReadCloser
}

// OpenImage opens the image to install. It is called for each node and each retry, because Data can be read only once.
type OpenImage func() (*Image, error)

// UpgradeResult is the result of upgrading one node.
type UpgradeResult struct {
	Node string `json:"node"`
	// Version and Slot describe the system that the node runs now.
	Version string `json:"version"`
	Slot    string `json:"slot"`
	// Changed is false if the node already ran the image's system.
	Changed bool `json:"changed"`
}

// UpgradeOptions configures [Client.Upgrade] and [Client.UpgradeNode].
type UpgradeOptions = Options[UpgradeResult]

// Upgrade performs a rolling upgrade: one node at a time, k3s servers first, and otherwise the active node last.
//
// It starts a node only when the previous one has committed its new system and the cluster is healthy again, so the
// two replicas are never down together. It stops at the first node that fails or rolls back. It skips nodes that
// already run the image's system, so it is safe to repeat.
func (c *Client) Upgrade(ctx context.Context, open OpenImage, options UpgradeOptions) error {
	cluster, err := options.clusterStatus(ctx, c)
	if err != nil {
		return err
	}

	for _, node := range c.k3sServersFirst(ctx, cluster, upgradeOrder(cluster)) {
		err = c.WithNode(node).upgradeWhenHealthy(ctx, open, options)
		if err != nil {
			return fmt.Errorf("%s: %w", node, err)
		}
	}

	return nil
}

// UpgradeNode upgrades one node, and waits until it has committed the new system or rolled back. Unlike
// [Client.Upgrade], it does not wait for the cluster to become healthy: it returns an error with [ReasonNotHealthy].
func (c *Client) UpgradeNode(ctx context.Context, node string, open OpenImage, options UpgradeOptions) error {
	if node == "" {
		return errors.New("upgrade: no node name given")
	}

	ctx, cancel := options.withTimeout(ctx, UpgradeTimeout)
	defer cancel()

	err := c.WithNode(node).upgrade(ctx, open, options)
	if err != nil {
		return fmt.Errorf("%s: %w", node, err)
	}

	return nil
}

// upgradeOrder returns the node names with the active node last.
func upgradeOrder(cluster *antlerv1.ClusterStatus) []string {
	var others, active []string

	for _, node := range cluster.GetNodes() {
		if node.GetServing() {
			active = append(active, node.GetName())
		} else {
			others = append(others, node.GetName())
		}
	}

	return append(others, active...)
}

func (c *Client) upgradeWhenHealthy(ctx context.Context, open OpenImage, options UpgradeOptions) error {
	ctx, cancel := options.withTimeout(ctx, UpgradeTimeout)
	defer cancel()

	return c.retryWhileUnhealthy(ctx, options.progress, func() error { return c.upgrade(ctx, open, options) })
}

// upgrade uploads the image to c's node and waits for the result of the trial boot.
func (c *Client) upgrade(ctx context.Context, open OpenImage, options UpgradeOptions) error {
	image, err := open()
	if err != nil {
		return err
	}
	defer func() { _ = image.Data.Close() }()

	before, err := c.system(ctx)

	switch {
	case status.Code(err) == codes.Unimplemented:
		return errors.New("the installed version has only one slot and cannot be upgraded in place: rewrite the card with `antlerctl flash`")
	case err != nil:
		return err
	case before.GetNotUpgradable() != "":
		return errors.New(before.GetNotUpgradable())
	case before.GetRoot() == image.Root && !before.GetTrial():
		return options.result(UpgradeResult{Node: c.node, Version: before.GetVersion(), Slot: before.GetSlot()})
	}

	err = c.checkChunksForOldNode(ctx)
	if err != nil {
		return err
	}

	slot, err := c.upload(ctx, image, options.progress)
	if err != nil {
		return err
	}

	options.progress(Progress{Stage: StageRebooting, Node: c.node, Slot: slot})

	after, err := c.awaitTrial(ctx, before.GetBootId(), options.progress)
	if err != nil {
		return err
	}

	if after.GetSlot() != slot {
		return fmt.Errorf("rolled back to slot %s with version %s: %s", after.GetSlot(), after.GetVersion(), after.GetLastUpgrade())
	}

	return options.result(UpgradeResult{Node: c.node, Version: after.GetVersion(), Slot: slot, Changed: true})
}

func (c *Client) system(ctx context.Context) (*antlerv1.GetSystemResponse, error) {
	return callNode(ctx, c, antlerv1.NodeServiceClient.GetSystem, &antlerv1.GetSystemRequest{})
}

// upload streams the image, and returns the slot to which the node wrote it.
func (c *Client) upload(ctx context.Context, image *Image, report func(Progress)) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	conn, err := c.Connect(ctx)
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()

	stream, err := antlerv1.NewNodeServiceClient(conn).Upgrade(ctx)
	if err != nil {
		return "", err
	}

	sent := make(chan error, 1)

	go func() {
		err := sendImage(stream, image)

		// Publish the error before cancelling: Recv returns as soon as the context is cancelled.
		sent <- err

		if err != nil {
			cancel() // the node must not wait for the rest
		}
	}()

	for {
		reply, err := stream.Recv()
		if err != nil {
			return "", sendErrorOr(sent, err)
		}

		if reply.GetDone() {
			return reply.GetSlot(), nil
		}

		report(Progress{
			Stage: StageTransferring, Node: c.node, Detail: reply.GetStep(),
			DoneBytes: int64(reply.GetDoneBytes()), TotalBytes: int64(reply.GetTotalBytes()),
		})
	}
}

// sendErrorOr returns the sender's error if the sender has already failed, and recvErr otherwise.
func sendErrorOr(sent <-chan error, recvErr error) error {
	select {
	case err := <-sent:
		if err != nil {
			return err
		}
	default:
	}

	return recvErr
}

func sendImage(stream antlerv1.NodeService_UpgradeClient, image *Image) error {
	err := stream.Send(&antlerv1.UpgradeRequest{Part: &antlerv1.UpgradeRequest_Begin_{Begin: image.Header}})

	buffer := make([]byte, uploadChunkSize)

	for err == nil {
		n, readErr := io.ReadFull(image.Data, buffer)
		if n > 0 {
			// Send serializes the message before it returns, so the buffer can be reused.
			err = stream.Send(&antlerv1.UpgradeRequest{Part: &antlerv1.UpgradeRequest_Data{Data: buffer[:n]}})
		}

		if errors.Is(readErr, io.EOF) || errors.Is(readErr, io.ErrUnexpectedEOF) {
			return stream.CloseSend()
		}

		if readErr != nil {
			return fmt.Errorf("read the image: %w", readErr)
		}
	}

	if errors.Is(err, io.EOF) {
		return nil // the node closed the stream; Recv returns the cause
	}

	return err
}

// awaitTrial polls the node until it has rebooted and is no longer on trial, and returns the system that it runs then.
func (c *Client) awaitTrial(ctx context.Context, oldBootID string, report func(Progress)) (*antlerv1.GetSystemResponse, error) {
	reported := ""

	for {
		err := sleep(ctx, c.restartPoll)
		if err != nil {
			return nil, fmt.Errorf("wait for the result of the upgrade: %w: check `antlerctl status`", err)
		}

		system, err := c.system(ctx)
		if err != nil || system.GetBootId() == oldBootID {
			continue // the node is still shutting down or booting
		}

		if !system.GetTrial() {
			return system, nil
		}

		if system.GetMissing() != reported {
			reported = system.GetMissing()
			report(Progress{Stage: StageTrial, Node: c.node, Slot: system.GetSlot(), Detail: reported})
		}
	}
}
