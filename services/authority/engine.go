package authority

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/services/authority/consensus"
	"antler/services/authority/fsm"
)

// Engine is a replication engine whose changelog shares the Raft log. It replaces the voter's own store.
type Engine interface {
	// OpenStore opens the store with the given incarnation. If fresh is set, the node has never voted with it, and any
	// content is discarded.
	OpenStore(ctx context.Context, incarnation string, fresh bool) (consensus.Store, error)
	// WriteImage writes this node's metadata image of the lineage to w, if that is newer than version. It writes
	// nothing otherwise.
	WriteImage(w io.Writer, lineage, version uint64) error
}

// FetchImage writes the result of Engine.WriteImage on another node to w.
func (a *Authority) FetchImage(ctx context.Context, w io.Writer, node string, lineage, version uint64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	peer, err := a.peers.call(node)
	if err != nil {
		return err
	}

	stream, err := peer.FetchImage(ctx, &antlerv1.FetchImageRequest{Lineage: lineage, NewerThan: version})

	for err == nil {
		var part *antlerv1.FetchImageResponse

		if part, err = stream.Recv(); err == nil {
			_, err = w.Write(part.GetData())
		}
	}

	if errors.Is(err, io.EOF) {
		return nil
	}

	return fmt.Errorf("fetch the metadata image from %s: %w", node, err)
}

// FetchImage implements antlerv1.PeerServiceServer.
func (p *PeerServer) FetchImage(r *antlerv1.FetchImageRequest, stream antlerv1.PeerService_FetchImageServer) error {
	from, err := p.authenticate(stream.Context())
	if err != nil {
		return err
	}

	engine := p.authority.config.Engine
	if engine == nil || !p.authority.knownState().IsReplica(from) {
		return status.Errorf(codes.FailedPrecondition, "send the metadata image: %s or this node holds no replica of the raft engine", from)
	}

	if err := engine.WriteImage(imageSender{stream}, r.GetLineage(), r.GetNewerThan()); err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}

	return nil
}

type imageSender struct {
	stream antlerv1.PeerService_FetchImageServer
}

// Write implements io.Writer.
func (s imageSender) Write(p []byte) (int, error) {
	if err := s.stream.Send(&antlerv1.FetchImageResponse{Data: slices.Clone(p)}); err != nil {
		return 0, err
	}

	return len(p), nil
}

// replicaCheckInterval is how often the leader compares the replicas with the voters.
const replicaCheckInterval = 5 * time.Second

// alignReplicasLoop completes a change of the voters that was interrupted before alignReplicas.
func (a *Authority) alignReplicasLoop(ctx context.Context) {
	ticker := time.NewTicker(replicaCheckInterval)
	defer ticker.Stop()

	for a.config.Engine != nil {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}

		if l, _ := a.leadership(); l != nil {
			if err := a.alignReplicas(ctx, l); err != nil {
				a.config.Logger.Info("cannot record the voters as replicas", zap.Error(err))
			}
		}
	}
}

// alignReplicas records Raft's voters as the replicas, if the changelog is in the Raft log.
func (a *Authority) alignReplicas(ctx context.Context, l *leadership) error {
	state, _ := l.raftNode.FSM.Read()

	voters := l.voterNames()
	if state.Log.Lineage == 0 || slices.Equal(voters, state.Replicas) {
		return nil
	}

	return l.apply(ctx, fsm.Command{Kind: fsm.KindSetReplicas, Replicas: voters}).Err
}
