package raftengine

import (
	"context"
	"io"
	"time"

	"go.uber.org/zap"

	"antler/services/host/wait"
	"antler/services/raftengine/replica"
)

const (
	// adoptInterval is how often the active node looks for an image that mfsmaster has saved.
	adoptInterval = 2 * time.Second
	// fetchInterval is how often the other nodes ask it for a newer image.
	fetchInterval = 15 * time.Second
	fetchTimeout  = 15 * time.Minute
)

// WriteImage implements authority.Engine.
func (e *Engine) WriteImage(w io.Writer, lineage, version uint64) error {
	r, err := e.current()
	if err != nil {
		return err
	}

	return r.WriteImage(w, lineage, version)
}

// updateImages replaces the replica's image after each save, so that the older changelogs can be removed.
func (e *Engine) updateImages(ctx context.Context) error {
	var (
		fetched time.Time
		logged  string
	)

	for wait.Sleep(ctx, adoptInterval) == nil {
		r, err := e.current()
		if err != nil {
			continue
		}

		switch state, _ := r.State(); {
		case !state.Formatted() || state.Holder == "":
			continue
		case state.Holder == e.Self && state.Log.Run != 0:
			err = r.AdoptSavedImage()
		case state.Holder != e.Self && time.Since(fetched) >= fetchInterval:
			err = e.fetchImage(ctx, r, state.Holder)
			fetched = time.Now()
		}

		if err != nil && ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()

			e.Logger.Warn("cannot update the metadata image; the changelog grows meanwhile", zap.Error(err))
		}
	}

	return nil
}

func (e *Engine) fetchImage(ctx context.Context, r *replica.Replica, node string) error {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()

	from, to := io.Pipe()
	defer func() { _ = from.Close() }()

	lineage, version := r.Image()

	go func() { to.CloseWithError(e.Quorum.FetchImage(ctx, to, node, lineage, version)) }()

	return r.ReceiveImage(from, lineage)
}
