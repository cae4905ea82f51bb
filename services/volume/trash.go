package volume

import (
	"cmp"
	"context"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// Master makes the requests to mfsmaster for which no tool has a usable output.
type Master interface {
	// TrashTotal returns the size of the whole trash, without listing it, and the bytes of the removed files that
	// clients hold open.
	TrashTotal(ctx context.Context) (trash Amount, held uint64, err error)
	// DialTrash connects through the mount whose .masterinfo file has the given content.
	DialTrash(ctx context.Context, masterInfo []byte) (TrashConn, error)
	// Clients describes the clients that mount path or a directory below it.
	Clients(ctx context.Context, path string) ([]string, error)
}

// TrashConn reads and changes MooseFS's trash. Its errors wrap an errno. It is not safe for concurrent use.
type TrashConn interface {
	io.Closer
	// List returns one of the trashParts parts of the trash.
	List(ctx context.Context, part uint8) ([]TrashFile, error)
	// Recover links a file into the directory with the inode parent, under a name that must be free.
	Recover(ctx context.Context, inode, parent uint32, name string) error
	Remove(ctx context.Context, inode uint32) error
	Truncate(ctx context.Context, inode uint32) error
}

// TrashFile is a deleted file that can be restored.
type TrashFile struct {
	Inode uint32
	// Path is relative to the selected volume or, without one, to the MooseFS root. It need not be valid UTF-8.
	Path             string
	Size             uint64
	UID, GID         uint32
	Deleted, Expires time.Time
}

// Amount is a number of files and their total length.
type Amount struct{ Files, Bytes uint64 }

func (a Amount) plus(f TrashFile) Amount { return Amount{a.Files + 1, a.Bytes + f.Size} }

const (
	trashParts = 256
	// trashWorkers is the number of concurrent requests. Each waits for a commit, which concurrent ones share.
	trashWorkers = 8
)

// TrashListing describes the selected files.
type TrashListing struct {
	// Latest holds the most recently deleted files, newest first.
	Latest []TrashFile
	Total  Amount
}

// ListTrash counts the selected files, and returns at most limit of them.
func (s *Store) ListTrash(ctx context.Context, selection TrashSelection, limit int) (TrashListing, error) {
	var out TrashListing

	trim := func() {
		slices.SortFunc(out.Latest, newestFirst)
		out.Latest = out.Latest[:min(limit, len(out.Latest))]
	}

	err := s.readTrash(ctx, selection, func(f TrashFile) {
		out.Total, out.Latest = out.Total.plus(f), append(out.Latest, f)
		if len(out.Latest) > 2*limit {
			trim()
		}
	})

	// The trash outlives a volume, so a name is wrong only if it has no files either.
	if err == nil && out.Total.Files == 0 && selection.Volume != "" {
		_, err = s.Get(ctx, selection.Volume)
	}

	trim()

	return out, classify("list "+selection.String(), err)
}

// newestFirst orders files by deletion time, which MooseFS records in seconds. It mostly allocates inodes in
// ascending order.
func newestFirst(a, b TrashFile) int {
	return cmp.Or(b.Deleted.Compare(a.Deleted), cmp.Compare(b.Inode, a.Inode))
}

// TrashByVolume returns the size of the trash by volume name. Its cost does not depend on the number of volumes.
func (s *Store) TrashByVolume(ctx context.Context) (map[string]Amount, error) {
	out := map[string]Amount{}

	err := s.readTrash(ctx, TrashSelection{All: true}, func(f TrashFile) {
		name, _ := splitTrashPath(f.Path)
		out[name] = out[name].plus(f)
	})
	if err != nil {
		return nil, classify("measure the trash", err)
	}

	return out, nil
}

// readTrash calls each for every selected file, one call at a time.
func (s *Store) readTrash(ctx context.Context, selection TrashSelection, each func(TrashFile)) error {
	var mu sync.Mutex

	return s.walkTrash(ctx, selection, func(_ context.Context, _ TrashConn, f TrashFile) error {
		mu.Lock()
		defer mu.Unlock()

		each(f)

		return nil
	})
}

// walkTrash calls each concurrently for every selected file. It never holds the whole trash in memory.
func (s *Store) walkTrash(ctx context.Context, selection TrashSelection, each func(context.Context, TrashConn, TrashFile) error) error {
	selection, err := selection.normalize()
	if err != nil {
		return err
	}

	total, _, err := s.opts.Master.TrashTotal(ctx)
	if err != nil || total.Files == 0 {
		return err
	}

	info, err := withTree(ctx, s, "open the trash", func(_ context.Context, t *tree) ([]byte, error) { return t.masterInfo() })
	if err != nil {
		return err
	}

	group, ctx := errgroup.WithContext(ctx)

	for worker := range trashWorkers {
		group.Go(func() error {
			conn, err := s.opts.Master.DialTrash(ctx, info)
			if err != nil {
				return err
			}
			defer conn.Close()

			for part := worker; part < trashParts && err == nil; part += trashWorkers {
				err = s.walkPart(ctx, conn, uint8(part), selection, each)
			}

			return err
		})
	}

	return group.Wait()
}

func (s *Store) walkPart(ctx context.Context, conn TrashConn, part uint8, selection TrashSelection,
	each func(context.Context, TrashConn, TrashFile) error,
) error {
	listing, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()

	files, err := conn.List(listing, part)
	if err != nil {
		return err
	}

	for _, f := range files {
		if f, selected := selection.match(f); selected {
			if err := each(ctx, conn, f); err != nil {
				return err
			}
		}
	}

	return nil
}

// masterInfo returns the content of the mount's .masterinfo file.
func (t *tree) masterInfo() ([]byte, error) {
	var fd int

	err := t.mount.do("open", masterInfo, func() (err error) {
		fd, err = unix.Openat(int(t.mount.Fd()), masterInfo, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)

		return err
	})
	if err != nil {
		return nil, err
	}

	file := os.NewFile(uintptr(fd), masterInfo)
	defer file.Close()

	return io.ReadAll(file)
}
