package follower

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"antler/services/host/wait"
	"antler/services/mfs/protocol"
)

const (
	// catchUpCheck is the interval at which a new follower is compared with the master.
	catchUpCheck = 100 * time.Millisecond
	// standbyTimeout limits one wait for the standby, so that its absence is reported.
	standbyTimeout = 10 * time.Second
	// saveTimeout limits the wait for a requested image. The save continues regardless.
	saveTimeout = time.Minute
)

var (
	errOutdated    = errors.New("the previous one was outdated")
	errUnsupported = errors.New("the active mfsmaster does not support followers")
)

// follow feeds the follower over one connection to the master, and first loads one if there is none. It always returns
// an error.
func (k *Keeper) follow(ctx context.Context, master Master) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	group, ctx := errgroup.WithContext(ctx)

	stream, err := protocol.DialStream(ctx, master.Metaloggers)
	if err != nil {
		return fmt.Errorf("connect to the active mfsmaster: %w", err)
	}
	defer stream.Close()

	// The run is queried on the connection that delivers the metadata, so both are from the same master.
	run, err := stream.Setting(runSetting)

	switch {
	case err != nil:
		return err
	case run == "":
		return errUnsupported
	case k.process == nil:
		err = k.load(ctx, stream, run)
	case run != k.Status().Run:
		return fmt.Errorf("%w: mfsmaster has restarted", errOutdated)
	}

	if err == nil {
		err = k.subscribe(stream)
	}

	if err != nil {
		return err
	}

	group.Go(func() error { return relay(stream, k.process) })
	group.Go(func() error { return k.monitor(ctx, protocol.Client{Address: master.Clients}) })

	return group.Wait()
}

// load creates a follower from the master's image and changelogs.
func (k *Keeper) load(ctx context.Context, stream *protocol.Stream, run string) error {
	if run != k.newestRun {
		k.newestRun, k.newestRunSince = run, time.Now()
	}

	if time.Since(k.newestRunSince) < k.Timing.Settle {
		return errors.New("the active mfsmaster has only just started")
	}

	image, err := stream.Open(protocol.Image)
	if err != nil {
		return err
	}

	connecting, cancel := context.WithTimeout(ctx, standbyTimeout)
	defer cancel()

	process, err := Connect(connecting, k.Dir)
	if err != nil {
		return errors.New("no standby mfsmaster is running yet")
	}

	k.process = process
	k.update(func(s *Status) { *s = Status{Run: run} })

	progress, err := process.Load(ctx, image)
	if err != nil {
		return fmt.Errorf("loading the image did not finish: %w", err)
	}

	k.update(func(s *Status) { s.Base, s.Version = progress.Version, progress.Version })

	for _, file := range []protocol.File{protocol.PreviousChangelog, protocol.CurrentChangelog} {
		err = replay(stream, file, process)
		if err != nil {
			return err
		}
	}

	return nil
}

// replay applies what the follower lacks of one of the master's changelogs.
func replay(stream *protocol.Stream, file protocol.File, p *Process) error {
	log, err := stream.Open(file)
	if err != nil {
		return err
	}

	next, _, _ := p.position()

	offset, _, err := seek(log, next)
	if err == nil {
		err = eachBatch(log, offset, p.Apply)
	}

	// The master is still writing that line, and will send it from memory.
	if errors.Is(err, errTorn) {
		return nil
	}

	return err
}

// subscribe asks for the changes after the follower's last. The master keeps its recent changes in memory, so none has
// to be buffered while the image loads.
func (k *Keeper) subscribe(stream *protocol.Stream) error {
	next, _, _ := k.process.position()

	err := stream.Subscribe(next)
	if errors.Is(err, protocol.ErrChangesExpired) {
		return k.process.fail(fmt.Errorf("%w: %w", ErrGap, err))
	}

	return err
}

// relay passes each change to the follower.
func relay(stream *protocol.Stream, p *Process) error {
	var line []byte

	for {
		version, change, err := stream.Next()
		if err != nil {
			return err
		}

		line = append(strconv.AppendUint(line[:0], version, 10), ": "...)
		line = append(append(line, change...), '\n')

		err = p.Apply(line)
		if err != nil {
			return err
		}
	}
}

// monitor updates the status until the follower fails, or is outdated by a save.
func (k *Keeper) monitor(ctx context.Context, master protocol.Client) error {
	var savedAt time.Time

	for savedAt.IsZero() || time.Since(savedAt) < k.Timing.ReplaceDelay {
		status, interval := k.Status(), catchUpCheck
		if status.Ready {
			interval = k.Timing.Check
		}

		// A failed query is not fatal: only the stream tells whether the master is gone.
		info, queryErr := master.Info(ctx)
		if savedAt.IsZero() && info.LastStoreMetaVersion > status.Base {
			savedAt = time.Now()
		}

		err := wait.Sleep(ctx, interval)
		if err != nil {
			return err
		}

		progress, err := k.process.Sync()
		if err != nil {
			return err
		}

		k.update(func(s *Status) {
			s.Version, s.LoadTime, s.Error = progress.Version, progress.LoadTime, ""

			if queryErr == nil {
				s.Lag = max(info.MetaVersion, progress.Version) - progress.Version
				s.Ready = s.Ready || s.Lag == 0
			}
		})
	}

	return fmt.Errorf("%w: mfsmaster has saved its metadata", errOutdated)
}

// requestImage makes the master save its metadata, if a follower failed because the present image is missing or
// damaged, or does not lead to the master's version.
func requestImage(ctx context.Context, master Master, cause error) {
	if !errors.Is(cause, ErrGap) && !errors.Is(cause, ErrRejected) && !errors.Is(cause, protocol.ErrNoFile) {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()

	// Without a new image the next follower fails too, which repeats the request.
	_ = protocol.Client{Address: master.Clients}.Save(ctx, master.Metaloggers)
}
