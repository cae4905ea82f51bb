package server

import (
	"context"
	"time"

	"go.uber.org/zap"

	antlerv1 "antler/api/antler/v1"
	"antler/services/operations/apierror"
)

// The sizes of retained data are optional in a status and in a volume. These timeouts limit how long they delay either.
const (
	retainedTimeout   = 3 * time.Second
	trashUsageTimeout = 5 * time.Second
)

// GetRetained implements antlerv1.TrashServiceServer.
func (t *trashService) GetRetained(ctx context.Context, _ *antlerv1.GetRetainedRequest) (*antlerv1.GetRetainedResponse, error) {
	r, err := t.store.Retained(ctx)
	if err != nil {
		return nil, apierror.Wrap(err, "")
	}

	return &antlerv1.GetRetainedResponse{Retained: &antlerv1.Retained{
		Trash: amountToAPI(r.Trash), ArchiveBytes: r.Archive, SnapshotBytes: r.Snapshots, PurgingBytes: r.Purging, HeldBytes: r.Held,
	}}, nil
}

// retained asks the active node for the sizes of retained data. It returns nil if that node is absent, slow or too old.
func (s *Server) retained(ctx context.Context, active string) *antlerv1.Retained {
	if s.options.Trash == nil || active == "" {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, retainedTimeout)
	defer cancel()

	var reply *antlerv1.GetRetainedResponse

	if active == s.options.Config.Node.Name {
		reply, _ = (&trashService{store: s.options.Trash}).GetRetained(ctx, nil)
	} else if conn, err := s.peers.conn(active); err == nil {
		reply, _ = antlerv1.NewTrashServiceClient(conn).GetRetained(onBehalfOfCaller(ctx), &antlerv1.GetRetainedRequest{})
	}

	return reply.GetRetained()
}

// addTrashUsage sets the size of each volume's trash, unless measuring it fails or takes too long.
func (s *Server) addTrashUsage(ctx context.Context, volumes ...*antlerv1.Volume) {
	if s.options.Trash == nil || len(volumes) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, trashUsageTimeout)
	defer cancel()

	usage, err := s.options.Trash.TrashByVolume(ctx)
	if err != nil {
		s.options.Logger.Warn("volumes are listed without their trash", zap.Error(err))

		return
	}

	for _, v := range volumes {
		v.Trash = amountToAPI(usage[v.GetName()])
	}
}
