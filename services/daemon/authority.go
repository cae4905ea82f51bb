package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/events"
	"antler/services/address"
	"antler/services/authority"
	"antler/services/eventlog"
	"antler/services/metadata"
	"antler/services/node/clock"
	"antler/services/raftengine"
	"antler/services/server"
	"antler/services/timing"
)

func newAuthority(ctx context.Context, cfg *config.Config, raft *raftengine.Engine, times timing.Timing, wall *clock.Clock, addressLifetime *address.LifetimeRefresher, logger *zap.Logger) (*authority.Authority, error) {
	serverTLS, clientTLS, err := peerTLS(cfg.PKI)
	if err != nil {
		return nil, err
	}

	err = os.MkdirAll(filepath.Dir(constants.LeasePath), 0o755)
	if err != nil {
		return nil, fmt.Errorf("create the directory of the lease file: %w", err)
	}

	parts := authority.Config{
		Members: authority.MembersOf(cfg.Cluster), AwaitRestore: cfg.Cluster.Metadata.AwaitRestore,
		Lossy: !metadata.CommitsChanges(cfg.Cluster),
		Self:  cfg.Node.Name, ClusterID: cfg.Cluster.ID, Dir: filepath.Join(constants.StateDir, "raft"),
		Timing: times, ServerTLS: serverTLS, ClientTLS: clientTLS, Now: time.Now, Logger: logger,
		OnActiveClock: func(name string, at time.Time) { wall.AdvanceTo("the clock of "+name, at) }, OnRenewal: wall.UndoBackwardStep,
		LeaseStore: leaseStore{constants.LeasePath, addressLifetime},
		Boot:       bootID(logger), GuardStore: authority.GuardFile{LeaseFile: authority.LeaseFile(filepath.Join(constants.RunDir, "guard"))},
	}

	if raft != nil {
		parts.Engine = raft
	}

	if cfg.Self().Voter() {
		parts.Listener, err = (&net.ListenConfig{}).Listen(ctx, "tcp", fmt.Sprintf(":%d", constants.RaftPort))
		if err != nil {
			return nil, fmt.Errorf("listen for Raft: %w", err)
		}
	}

	return authority.New(parts)
}

// leaseStore publishes the lease's expiry to its two enforcers that work without antlerd: mfsmaster, which reads the
// file, and the kernel, which expires the floating address.
type leaseStore struct {
	authority.LeaseFile

	addressLifetime *address.LifetimeRefresher
}

// SaveLease implements authority.LeaseStore.
func (m leaseStore) SaveLease(epoch uint64, until time.Time) error {
	// The zero time, which is the expiry of a released lease, would give the address an infinite lifetime.
	m.addressLifetime.SetLeaseExpiry(cmp.Or(until, time.Now()))

	return m.LeaseFile.SaveLease(epoch, until)
}

// certificateReserve is the minimum certificate lifetime that must remain after the clock is stepped.
const certificateReserve = 30 * 24 * time.Hour

// newClock returns a clock that is never stepped to within certificateReserve of the expiry of the node's or the CA's
// certificate.
func newClock(pki config.PKI, log *eventlog.Log, logger *zap.Logger) (*clock.Clock, error) {
	expires, err := pki.Expires()
	if err != nil {
		return nil, err
	}

	return clock.New(expires.Add(-certificateReserve), func(kind events.Kind, message string) { log.Emit(kind, 0, message) }, logger), nil
}

// bootID returns the kernel's random ID of this boot, or "" if it cannot be read.
func bootID(logger *zap.Logger) string {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		logger.Warn("read the boot ID; this node can never be recorded as dead", zap.Error(err))
	}

	return strings.TrimSpace(string(id))
}

// peerTLS returns the server and client TLS configurations for connections between nodes. They reject operator
// certificates, although those have the same CA.
func peerTLS(pki config.PKI) (*tls.Config, *tls.Config, error) {
	pair, pool, err := pki.TLSCertificate()
	if err != nil {
		return nil, nil, err
	}

	verify := func(state tls.ConnectionState) error {
		if len(state.PeerCertificates) == 0 || !slices.Contains(state.PeerCertificates[0].Subject.Organization, config.OrganizationNode) {
			return errors.New("the peer did not present a node certificate")
		}

		return nil
	}
	base := tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair}, VerifyConnection: verify}

	serverTLS, clientTLS := base.Clone(), base.Clone()
	serverTLS.ClientAuth, serverTLS.ClientCAs = tls.RequireAndVerifyClientCert, pool
	clientTLS.RootCAs = pool

	return serverTLS, clientTLS, nil
}

// peerCaller returns the name of the node that is calling PeerService.
func peerCaller(ctx context.Context) (string, error) {
	caller := server.CallerFrom(ctx)
	if caller.Role != server.RoleNode {
		return "", status.Error(codes.PermissionDenied, "only the cluster's nodes may call this")
	}

	return caller.Name, nil
}

// memberAt finds a node by its address.
func memberAt(cluster config.Cluster) func(netip.Addr) (string, bool) {
	return func(address netip.Addr) (string, bool) {
		for _, m := range cluster.Nodes {
			if m.Address == address {
				return m.Name, true
			}
		}

		return "", false
	}
}
