package metadata

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"antler/api/constants"
	"antler/services/mfs/protocol"
)

// LocalMaster is the Prober for the master on this node. It does not depend on the floating address. It is not safe
// for concurrent use.
type LocalMaster struct {
	client masterClient
	now    func() time.Time

	// chunkservers is the number of connected chunkservers at countedAt. Counting takes a second request, so it is
	// done less often once they have had time to connect.
	chunkservers int
	countedAt    time.Time
	// connections is the client's connection count, which last changed at connectedAt.
	connections int
	connectedAt time.Time
	// starting is set if the master refused the previous connection.
	starting bool
}

// masterClient is implemented by protocol.PersistentClient, and by fakes in tests.
type masterClient interface {
	Info(ctx context.Context) (protocol.Info, error)
	// Chunkservers uses a separate connection, as clients do too. That matters: until one connection has closed, or
	// for one second, mfsmaster 4.57.5 crashes on a request that must wait for a chunk (lwchunkshashtail in
	// matoclserv.c).
	Chunkservers(ctx context.Context) ([]protocol.Chunkserver, error)
	// Connections returns how many connections were opened for Info.
	Connections() int
}

// NewLocalMaster returns a LocalMaster that connects on first use.
func NewLocalMaster() *LocalMaster {
	return &LocalMaster{client: &protocol.PersistentClient{Client: localClient()}, now: time.Now}
}

func localClient() protocol.Client {
	return protocol.Client{Address: localPort(constants.MasterClientPort)}
}

func localPort(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// Chunkservers are counted on every probe for settlingPeriod after connecting to a master, and then once per
// countInterval.
const (
	countInterval  = 5 * time.Second
	settlingPeriod = 15 * time.Second
)

// Probe implements Prober.
func (m *LocalMaster) Probe(ctx context.Context) (Info, error) {
	info, err := m.client.Info(ctx)
	if errors.Is(err, syscall.ECONNREFUSED) {
		m.starting, m.chunkservers = true, 0
	}

	if err != nil {
		return Info{}, err
	}

	now := m.now()
	if n := m.client.Connections(); m.connections != n {
		m.connections, m.connectedAt = n, now
	}

	// A master that responds for the first time has no chunkservers yet, and clients are waiting for this result.
	if !m.starting {
		err = m.count(ctx, now)
		if err != nil {
			return Info{}, err
		}
	}

	m.starting = false

	return Info{
		Version: info.Version.String(), MetaVersion: info.MetaVersion, MetadataID: info.MetadataID,
		TotalSpace: info.TotalSpace, FreeSpace: info.AvailSpace, Chunks: uint64(info.Chunks),
		Chunkservers: m.chunkservers,
	}, nil
}

// count counts the chunkservers, unless the count is recent. On an error it keeps the previous count, because no
// response does not mean zero.
func (m *LocalMaster) count(ctx context.Context, now time.Time) error {
	if now.Sub(m.countedAt) <= countInterval && now.Sub(m.connectedAt) > settlingPeriod {
		return nil
	}

	m.countedAt = now

	list, err := m.client.Chunkservers(ctx)
	if err != nil {
		return err
	}

	m.chunkservers = 0

	for _, c := range list {
		// A chunkserver that has not reported its capacity yet receives no chunks. One that is being drained counts.
		if c.Connected && c.Total+c.MarkedTotal > 0 {
			m.chunkservers++
		}
	}

	return nil
}

// Save implements Prober.
func (*LocalMaster) Save(ctx context.Context) error {
	return localClient().Save(ctx, localPort(constants.MasterMetaloggerPort))
}
