package drbd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"antler/api/resources"
	"antler/services/host/command"
	"antler/services/timing"
)

// DisconnectPeer forcibly disconnects the peer. The replica controller reconnects it later (stepConnect).
func (d Driver) DisconnectPeer(ctx context.Context, spec resources.ReplicaSpecSpec, timing timing.Timing) error {
	if d.IsDRBD9() {
		return d.forceDisconnect(ctx, ResourceName, nodeID(spec.Peer, d.Node, spec.Peer))
	}

	// The spec may name a different peer than the applied configuration, so use it only if there is no file.
	err := d.disconnectApplied(ctx)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	wanted, err := d.RenderConfig(spec, timing)
	if err != nil {
		return err
	}

	return d.disconnectEndpoints(ctx, wanted)
}

// disconnectApplied disconnects the peer in the applied configuration. It succeeds if the peer is already
// disconnected.
func (d Driver) disconnectApplied(ctx context.Context) error {
	content, err := os.ReadFile(d.Config)
	if err != nil {
		return fmt.Errorf("read the peer's address: %w", err)
	}

	err = d.disconnectEndpoints(ctx, string(content))

	var failed *command.Error
	if errors.As(err, &failed) && strings.Contains(failed.Output, "unknown connection") {
		return nil
	}

	return err
}

// disconnectEndpoints disconnects the peer that the rendered configuration names.
func (d Driver) disconnectEndpoints(ctx context.Context, configuration string) error {
	endpoints := parseEndpoints(configuration)
	if len(endpoints) != 2 {
		return fmt.Errorf("disconnect the peer: %s has %d addresses, expected 2", d.Config, len(endpoints))
	}

	return d.forceDisconnect(ctx, endpoints[0], endpoints[1])
}

// forceDisconnect drops the connection without waiting for the peer. DRBD 8.4 identifies it by the local and the
// peer's endpoint, DRBD 9 by the resource name and the peer's node ID.
func (d Driver) forceDisconnect(ctx context.Context, self, peer string) error {
	return d.drbdsetup(ctx, "disconnect", self, peer, "--force")
}

// Disconnect closes the connection gracefully: the peer receives everything sent before.
func (d Driver) Disconnect(ctx context.Context) error {
	return d.drbdadm(ctx, "disconnect", ResourceName)
}
