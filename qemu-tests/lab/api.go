package lab

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
)

// Dial connects to the machine's API over the access network, which is never partitioned.
func (c *Cluster) Dial(m *Machine) (*grpc.ClientConn, error) {
	return Dial(c.Admin, m.Name)
}

// Dial connects to the node's API with the given client configuration.
func Dial(client *config.Client, node string) (*grpc.ClientConn, error) {
	pair, pool, err := client.TLSCertificate()
	if err != nil {
		return nil, err
	}

	i := slices.IndexFunc(client.Endpoints, func(e config.Endpoint) bool { return e.Node == node })
	if i < 0 {
		return nil, fmt.Errorf("no endpoint for %s", node)
	}

	return grpc.NewClient(client.Endpoints[i].Address, grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair}, RootCAs: pool, ServerName: node,
	})))
}

// statusTimeout is how long one node may take to return the status before the next node is asked. A TLS handshake
// alone takes 100 ms under emulation.
const statusTimeout = 5 * time.Second

// callTimeout bounds a call to one particular node, which may be busy.
const callTimeout = time.Minute

// Status returns the status from the first powered-on machine that can reach a Raft leader. If none can, it returns a
// possibly stale status from a node without a leader.
func (c *Cluster) Status(ctx context.Context) (*antlerv1.ClusterStatus, error) {
	errs := []error{errors.New("no node responded")}

	var stale *antlerv1.ClusterStatus

	for _, m := range c.Machines {
		if !m.On() {
			continue
		}

		status, err := c.statusOf(ctx, m)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", m.Name, err))

			continue
		}

		if status.GetAuthority().GetLeader() != "" {
			return status, nil
		}

		stale = status
	}

	if stale != nil {
		return stale, nil
	}

	return nil, errors.Join(errs...)
}

// statusOf reuses the connection of the last successful call, because a handshake every second takes much of the
// emulated processor of a node that the test is waiting for. That connection may date from the machine's previous
// boot.
func (c *Cluster) statusOf(ctx context.Context, m *Machine) (*antlerv1.ClusterStatus, error) {
	if conn := m.statusConn.Swap(nil); conn != nil {
		// Reconnect only if the connection is broken, so that a paused machine costs one timeout and not two.
		if answer, err := m.statusOver(ctx, conn); status.Code(err) != codes.Unavailable {
			return answer, err
		}
	}

	conn, err := c.Dial(m)
	if err != nil {
		return nil, err
	}

	return m.statusOver(ctx, conn)
}

// statusOver gets the status over conn. It keeps the connection for the next call on success, and closes it otherwise.
func (m *Machine) statusOver(ctx context.Context, conn *grpc.ClientConn) (*antlerv1.ClusterStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()

	response, err := antlerv1.NewClusterServiceClient(conn).GetStatus(ctx, &antlerv1.GetStatusRequest{})
	if err != nil || !m.statusConn.CompareAndSwap(nil, conn) {
		_ = conn.Close()
	}

	return response.GetCluster(), err
}

// CloseConnections closes the cached connections, so that the next Status reconnects.
func (c *Cluster) CloseConnections() {
	for _, m := range c.Machines {
		m.closeConnection()
	}
}

func (m *Machine) closeConnection() {
	if conn := m.statusConn.Swap(nil); conn != nil {
		_ = conn.Close()
	}
}

// Switchover requests a switchover to target and waits until it has completed.
func (c *Cluster) Switchover(ctx context.Context, via *Machine, target string) error {
	return c.switchover(ctx, via, &antlerv1.SwitchoverRequest{Target: target})
}

// SwitchoverNow is Switchover without waiting for the online verify of the replicas.
func (c *Cluster) SwitchoverNow(ctx context.Context, via *Machine, target string) error {
	return c.switchover(ctx, via, &antlerv1.SwitchoverRequest{Target: target, Now: true})
}

func (c *Cluster) switchover(ctx context.Context, via *Machine, request *antlerv1.SwitchoverRequest) error {
	conn, err := c.Dial(via)
	if err != nil {
		return err
	}
	defer conn.Close()

	stream, err := antlerv1.NewClusterServiceClient(conn).Switchover(ctx, request)
	if err != nil {
		return err
	}

	for {
		response, err := stream.Recv()
		if err != nil {
			return fmt.Errorf("switch over to %s: %w", request.GetTarget(), err)
		}

		if response.GetProgress().GetDone() {
			return nil
		}
	}
}

// CreateVolume creates a volume and returns the path of its data on the machines.
func (c *Cluster) CreateVolume(ctx context.Context, via *Machine, name string, size uint64) (string, error) {
	conn, err := c.Dial(via)
	if err != nil {
		return "", err
	}
	defer conn.Close()

	client := antlerv1.NewVolumeServiceClient(conn)

	ticker := time.NewTicker(500 * time.Millisecond)
	defer ticker.Stop()

	for {
		response, err := client.Create(ctx, &antlerv1.VolumeServiceCreateRequest{Name: name, SizeBytes: size})
		if err == nil {
			return MountPath + response.GetVolume().GetPath(), nil
		}

		// Retry while unavailable: a node that has just become active must mount MooseFS first.
		if status.Code(err) != codes.Unavailable || ctx.Err() != nil {
			return "", fmt.Errorf("create volume %s: %w", name, err)
		}

		<-ticker.C
	}
}
