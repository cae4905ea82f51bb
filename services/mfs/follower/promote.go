package follower

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"antler/services/mfs/files"
)

// Promotion describes a successful promotion.
type Promotion struct {
	// Version is the metadata version at which the master starts. Tail is the number of changes that the follower had
	// to read from the data directory.
	Version, Tail uint64
}

// promote brings the follower of a run to the end of the data directory, and promotes it. stored is what a cold start
// would load from there. Any error is a doubt, after which the follower must be discarded.
func promote(p *Process, run, dir string, stored files.Stored) (Promotion, error) {
	err := CheckUnlocked(dir)
	if err != nil {
		return Promotion{}, err
	}

	lastRun, err := LastRun(dir)
	if err != nil {
		return Promotion{}, err
	}

	next, last, err := p.position()

	switch {
	case err != nil:
		return Promotion{}, err
	case lastRun != run:
		return Promotion{}, errors.New("the data directory was restored, or used by another run of mfsmaster, after the run that the follower followed")
	case stored.Problem != "":
		return Promotion{}, errors.New(stored.Problem)
	case next > stored.Version:
		return Promotion{}, fmt.Errorf("the follower is at version %d, but the data directory ends at version %d", next, stored.Version)
	}

	err = applyTail(p, dir, next, last)
	if err != nil {
		return Promotion{}, err
	}

	progress, err := p.Sync()

	switch {
	case err != nil:
		return Promotion{}, err
	case stored.ID != 0 && stored.ID != progress.ID:
		return Promotion{}, fmt.Errorf("the follower has metadata ID %016X, but the data directory has %016X", progress.ID, stored.ID)
	case progress.Version != stored.Version:
		return Promotion{}, fmt.Errorf("the changelogs end at version %d, but the data directory reaches version %d", progress.Version, stored.Version)
	}

	return Promotion{Version: stored.Version, Tail: stored.Version - next}, p.Promote(stored.Version)
}

// applyTail applies the changelogs from version next on. They must contain last, the follower's last line, unless that
// is empty.
func applyTail(p *Process, dir string, next uint64, last []byte) error {
	tails, err := findTails(dir, next-1)
	if err != nil {
		return err
	}

	confirmed := len(last) == 0

	for _, tail := range slices.Backward(tails) {
		err = withChangelog(tail.path, func(log *io.SectionReader) error {
			return eachBatch(log, tail.offset, func(lines []byte) error {
				confirmed = confirmed || bytes.HasPrefix(lines, last) || bytes.Contains(lines, append([]byte{'\n'}, last...))

				return p.Apply(lines)
			})
		})
		if err != nil {
			return err
		}
	}

	if !confirmed {
		return fmt.Errorf("the changelogs do not contain the follower's last change, %.60q", last)
	}

	return nil
}

// tail is the part of a changelog from offset on.
type tail struct {
	path   string
	offset int64
}

// findTails returns the parts of the changelogs that hold the changes from version on, newest first.
func findTails(dir string, version uint64) ([]tail, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "changelog.*.mfs"))
	if err != nil {
		return nil, err
	}

	// The names differ only in a number, and higher numbers are older.
	slices.SortStableFunc(paths, func(a, b string) int { return len(a) - len(b) })

	var tails []tail

	for found := false; !found && len(tails) < len(paths); {
		t := tail{path: paths[len(tails)]}

		err = withChangelog(t.path, func(log *io.SectionReader) (err error) {
			t.offset, found, err = seek(log, version)

			return err
		})
		if err != nil {
			return nil, err
		}

		tails = append(tails, t)
	}

	return tails, nil
}

func withChangelog(path string, use func(*io.SectionReader) error) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()

	info, err := file.Stat()
	if err == nil {
		err = use(io.NewSectionReader(file, 0, info.Size()))
	}

	if err != nil {
		return fmt.Errorf("%s: %w", filepath.Base(path), err)
	}

	return nil
}
