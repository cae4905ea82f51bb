package daemon

import (
	"context"
	"strings"

	"antler/api/config"
	"antler/services/mfs/protocol"
	"antler/services/volume"
)

// volumeMaster implements volume.Master with the MooseFS wire protocol.
type volumeMaster struct{ cluster config.Cluster }

// TrashTotal implements volume.Master.
func (m volumeMaster) TrashTotal(ctx context.Context) (volume.Amount, uint64, error) {
	address, err := config.MasterAddress(m.cluster)
	if err != nil {
		return volume.Amount{}, 0, err
	}

	info, err := protocol.Probe(ctx, address)

	return volume.Amount{Files: uint64(info.TrashFiles), Bytes: info.TrashSpace}, info.SustainedSpace, unavailable(err)
}

// Clients implements volume.Master.
func (m volumeMaster) Clients(ctx context.Context, path string) ([]string, error) {
	address, err := config.MasterAddress(m.cluster)
	if err != nil {
		return nil, err
	}

	sessions, err := protocol.Client{Address: address}.SessionRoots(ctx)

	return clientsOf(sessions, path), unavailable(err)
}

// clientsOf includes the disconnected clients of exports: unlike nodes, they have no attachment. After a failover, a
// session that will resume can look closed, so each counts until the master removes it.
func clientsOf(sessions []protocol.SessionRoot, path string) []string {
	var clients []string

	for _, session := range sessions {
		switch {
		case !strings.HasPrefix(session.Root+"/", path+"/"):
		case session.Connected:
			clients = append(clients, session.Address.String())
		case session.Export != 0:
			clients = append(clients, session.Address.String()+" (disconnected: wait if it has just unmounted, or delete its export if it is gone)")
		}
	}

	return clients
}

// DialTrash implements volume.Master.
func (volumeMaster) DialTrash(ctx context.Context, masterInfo []byte) (volume.TrashConn, error) {
	conn, err := protocol.DialTrash(ctx, masterInfo)
	if err != nil {
		return nil, unavailable(err)
	}

	return trashConn{conn}, nil
}

type trashConn struct{ *protocol.TrashConn }

// List implements volume.TrashConn.
func (c trashConn) List(ctx context.Context, part uint8) ([]volume.TrashFile, error) {
	files, err := c.TrashConn.List(ctx, part)

	out := make([]volume.TrashFile, len(files))
	for i, file := range files {
		out[i] = volume.TrashFile(file)
	}

	return out, err
}
