package volume

import (
	"context"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"antler/api/events"
)

// Directory and extended attribute names. See the package comment for the layout.
const (
	volumesDir     = "volumes"
	dataDir        = "data"
	archiveDir     = ".archive"
	purgeDir       = ".purge"
	snapshotDir    = ".snapshots"
	scheduleDir    = ".schedules"
	creatingPrefix = ".creating-"
	volumeAttr     = "user.antler.volume"
	clusterAttr    = "user.antler.cluster"
	// snapshotAttr holds a snapshot's record.
	snapshotAttr = "user.antler.snapshot"
)

// Tools performs the MooseFS operations that have no system call. Every method takes an open MooseFS directory, never
// a path.
type Tools interface {
	// EnsureClass creates a storage class that keeps the given number of copies, each on a different node, unless the
	// file system behind mount already has the class.
	EnsureClass(ctx context.Context, mount *os.File, class string, copies int) error
	// SetClass sets the storage class of entries created directly in dir from now on. Subdirectories pass on their own
	// class, so only a recursive call covers all existing and future contents. An unknown class returns ErrInvalid.
	SetClass(ctx context.Context, dir *os.File, class string, recursive bool) error
	// SetTrashTime sets the trash time, in whole hours, with the same scope as SetClass.
	SetTrashTime(ctx context.Context, dir *os.File, d time.Duration, recursive bool) error
	// SetQuota limits the total file length and the number of inodes below dir. If inodes is 0, the inode limit is
	// left unchanged.
	SetQuota(ctx context.Context, dir *os.File, bytes, inodes uint64) error
	// Quotas returns the limits and usage of each directory.
	Quotas(ctx context.Context, dirs []*os.File) ([]Quota, error)
	// Snapshot makes a copy-on-write copy of the directory from/name at to/name, which must not exist. A client that
	// is writing to a source file may keep writing to the copy as well for a few seconds; see Options.Quiesce.
	Snapshot(ctx context.Context, from, to *os.File, name string) error
	// RemoveSnapshot removes the files below parent/name that Snapshot created, in one change and bypassing the trash.
	RemoveSnapshot(ctx context.Context, parent *os.File, name string) error
}

// Quota holds a directory's limits and usage. A limit of 0 means unlimited.
type Quota struct {
	// Used is the total length in bytes of all files below the directory.
	Used, Limit uint64
	// UsedInodes counts the files, directories and links below the directory.
	UsedInodes, InodeLimit uint64
}

// Options configures a Store. MayChange, Quiesce, Emit, Timeout, MaxBlocked and LockTimeout are optional; all other
// fields are required.
type Options struct {
	// Mount is the mount point of the MooseFS root. The mount must be allowed to set quotas.
	Mount string
	// Cluster is the cluster ID that is recorded on /volumes.
	Cluster  string
	Defaults Defaults
	Tools    Tools
	// Master is needed only for the trash, Retained and restores.
	Master Master
	// Verify returns ErrUnavailable unless root is the root of a live MooseFS mount. It is VerifyMooseFS except in
	// tests.
	Verify func(root *os.File) error
	Now    func() time.Time
	// NewID returns a random UUID.
	NewID func() string
	// MayChange is the epoch fence: it returns an error while this node must not change volumes. It is checked again
	// immediately before a change is committed. If nil, changes are always allowed.
	MayChange func() error
	// Quiesce runs do while no client write is acknowledged, and ensures that no client keeps writing to the chunks
	// that do has snapshotted. An error means that a client may still be writing. If nil, the store assumes that there
	// are no writers.
	Quiesce func(ctx context.Context, do func() error) error
	// Emit records a completed change in the cluster's event log. If nil, events are discarded.
	Emit func(kind events.Kind, message string)
	// Timeout limits the duration of each call. The default is 15 s.
	Timeout time.Duration
	// MaxBlocked limits how many calls may be blocked in the kernel at once. The default is 8.
	MaxBlocked int
	// LockTimeout limits how long a change waits for earlier changes. The default is 1 min.
	LockTimeout time.Duration
}

// Store manages the volumes of a cluster. It is safe for concurrent use and serializes changes. Only one Store in the
// cluster may make changes: the one on the active node.
type Store struct {
	opts  Options
	calls *Calls
	// changeLock is a semaphore of capacity 1 that serializes changes.
	changeLock chan struct{}
	expiry     expiry
	// discarded and rescheduled wake the controllers.
	discarded, rescheduled chan struct{}
}

// Discarded receives a value when there are new entries for Purge to remove.
func (s *Store) Discarded() <-chan struct{} { return s.discarded }

func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// New returns a Store. It does not access the file system.
func New(opts Options) *Store {
	if opts.Timeout == 0 {
		opts.Timeout = 15 * time.Second
	}

	if opts.MaxBlocked == 0 {
		opts.MaxBlocked = 8
	}

	if opts.LockTimeout == 0 {
		opts.LockTimeout = time.Minute
	}

	if opts.Quiesce == nil {
		opts.Quiesce = func(_ context.Context, do func() error) error { return do() }
	}

	if opts.Emit == nil {
		opts.Emit = func(events.Kind, string) {}
	}

	if opts.MayChange == nil {
		opts.MayChange = func() error { return nil }
	}

	return &Store{
		opts:        opts,
		calls:       NewCalls(opts.MaxBlocked, opts.Timeout),
		changeLock:  make(chan struct{}, 1),
		expiry:      expiry{},
		discarded:   make(chan struct{}, 1),
		rescheduled: make(chan struct{}, 1),
	}
}

// Prepare creates the volume directories in a new file system, or verifies them in an existing one. It is idempotent.
func (s *Store) Prepare(ctx context.Context) error {
	_, err := mutate(ctx, s, "prepare volumes", func(context.Context, *tree) (struct{}, error) {
		return struct{}{}, nil
	})

	return err
}

// tree holds the open and verified MooseFS root and /volumes directories.
type tree struct {
	mount, volumes dir
	opened         []dir
}

// track registers d to be closed with the tree, unless err is set. It returns its arguments.
func (t *tree) track(d dir, err error) (dir, error) {
	if err == nil {
		t.opened = append(t.opened, d)
	}

	return d, err
}

func (t *tree) close() {
	for _, d := range t.opened {
		_ = d.Close()
	}
}

// withTree opens and verifies the tree, then runs f. It does not take the change lock.
func withTree[T any](ctx context.Context, s *Store, op string, f func(context.Context, *tree) (T, error)) (T, error) {
	return Run(ctx, s.calls, op, func(ctx context.Context) (T, error) {
		var zero T

		t := &tree{}
		defer t.close()

		if err := s.open(t); err != nil {
			return zero, err
		}

		volumes, err := t.track(t.mount.sub(volumesDir))
		if isNotExist(err) {
			return zero, failf(ErrUnavailable, "volumes are not initialized yet: retry shortly after a master becomes active")
		}

		if err != nil {
			return zero, err
		}

		t.volumes = volumes
		if err := s.checkCluster(t); err != nil {
			return zero, err
		}

		return f(ctx, t)
	})
}

// mutate takes the change lock, opens, verifies and prepares the tree, then runs f. Waiting for the lock has its own
// timeout and occupies none of the MaxBlocked call slots. Otherwise a burst of changes would make both changes and
// reads fail.
func mutate[T any](ctx context.Context, s *Store, op string, f func(context.Context, *tree) (T, error)) (T, error) {
	var zero T

	if err := s.lock(ctx); err != nil {
		return zero, classify(op, err)
	}

	// Exactly one side releases the lock: the call, if it starts, once it returns from the kernel; or the caller, if
	// it gives up before the call has started.
	var decided atomic.Bool

	value, err := Run(ctx, s.calls, op, func(ctx context.Context) (T, error) {
		if !decided.CompareAndSwap(false, true) {
			return zero, ctx.Err()
		}

		defer func() { <-s.changeLock }()

		return mutateLocked(ctx, s, f)
	})

	if decided.CompareAndSwap(false, true) {
		<-s.changeLock
	}

	return value, err
}

// lock acquires the change lock, waiting at most LockTimeout.
func (s *Store) lock(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.opts.LockTimeout)
	defer cancel()

	select {
	case s.changeLock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return failf(ErrUnavailable, "timed out waiting for another volume change: retry")
	}
}

// checkFence rechecks the epoch fence. Call it immediately before a step that a formerly active node must not perform.
func (s *Store) checkFence() error {
	if err := s.opts.MayChange(); err != nil {
		return failf(ErrUnavailable, "this node is no longer the active node: %w", err)
	}

	return nil
}

// mutateLocked is the part of mutate that runs with the change lock held.
func mutateLocked[T any](ctx context.Context, s *Store, f func(context.Context, *tree) (T, error)) (T, error) {
	var zero T

	t := &tree{}
	defer t.close()

	if err := s.open(t); err != nil {
		return zero, err
	}

	if err := s.opts.MayChange(); err != nil {
		return zero, failf(ErrUnavailable, "this node is not the active node: %w", err)
	}

	if err := s.prepare(t); err != nil {
		return zero, err
	}

	// The caller may have given up while the steps above were blocked.
	if err := ctx.Err(); err != nil {
		return zero, err
	}

	return f(ctx, t)
}

// open opens the mount point and verifies that it is a MooseFS root.
func (s *Store) open(t *tree) error {
	fd, err := unix.Open(s.opts.Mount, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return failf(ErrUnavailable, "MooseFS is not mounted at %s: %w", s.opts.Mount, err)
	}

	t.mount, _ = t.track(dir{os.NewFile(uintptr(fd), s.opts.Mount)}, nil)

	return s.opts.Verify(t.mount.File)
}

// prepare opens /volumes, creating it if necessary, and claims it for this cluster if it is empty.
func (s *Store) prepare(t *tree) error {
	volumes, err := t.track(t.mount.mkdir(volumesDir, 0o700))
	if err != nil {
		return err
	}

	t.volumes = volumes

	attr, err := volumes.getXattr(clusterAttr)
	if err != nil {
		return err
	}

	if attr == nil {
		if err := s.claim(t); err != nil {
			return err
		}
	}

	return s.checkCluster(t)
}

// claim initializes an empty /volumes directory. It writes the cluster ID last, so an interrupted claim is repeated in
// full.
func (s *Store) claim(t *tree) error {
	names, err := t.volumes.names(0)
	if err != nil {
		return err
	}

	for _, name := range names {
		if name != archiveDir && name != purgeDir {
			return failf(ErrPrecondition, "/%s contains %q but has no cluster ID: if these volumes belong to this cluster, set the extended attribute %s to %s",
				volumesDir, name, clusterAttr, s.opts.Cluster)
		}
	}

	for _, name := range []string{archiveDir, purgeDir} {
		if _, err := t.track(t.volumes.mkdir(name, 0o700)); err != nil {
			return err
		}
	}

	return t.volumes.setXattr(clusterAttr, []byte(s.opts.Cluster))
}

// checkCluster returns an error if /volumes belongs to another cluster.
func (s *Store) checkCluster(t *tree) error {
	attr, err := t.volumes.getXattr(clusterAttr)
	if err != nil {
		return err
	}

	if string(attr) != s.opts.Cluster {
		return failf(ErrUnavailable, "the file system mounted at %s belongs to cluster %.50q, not %q: check the mount", s.opts.Mount, attr, s.opts.Cluster)
	}

	return nil
}
