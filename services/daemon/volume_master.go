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

	var clients []string

	for _, session := range sessions {
		if session.Connected && strings.HasPrefix(session.Root+"/", path+"/") {
			clients = append(clients, session.Address.String())
		}
	}

	return clients, unavailable(err)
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
