package authority

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// If antlerd is killed, mfsmaster keeps serving with no antlerd to stop it. The next run may leave it running only
// until the previous run's lease expires, because the leader waits no longer. So the lease expiry is stored outside
// the process, on a clock that all processes of a boot share.

// LeaseStore keeps the expiry of this node's lease for the next run of antlerd. It must not survive a reboot, because
// nothing that the lease covers does.
type LeaseStore interface {
	// SaveLease records the epoch and the expiry of the lease.
	SaveLease(epoch uint64, until time.Time) error
	// Load returns the remaining time of the lease. known is false if none was saved since the boot.
	Load() (left time.Duration, known bool, err error)
}

// LeaseFile is the path of a file that implements LeaseStore. It must be on an in-memory file system. mfsmaster reads
// it too, and the epoch in a second file with the suffix ".epoch"; see image/moosefs/src/master/antler_lease.h.
type LeaseFile string

// SaveLease implements LeaseStore. It writes the epoch first, so that a later epoch's lease never resumes a paused
// mfsmaster.
func (f LeaseFile) SaveLease(epoch uint64, until time.Time) error {
	err := (f + ".epoch").write(fmt.Appendf(nil, "%020d\n", epoch))
	if err != nil {
		return fmt.Errorf("save the lease's epoch: %w", err)
	}

	return f.saveExpiry(until)
}

// Save records an expiry after the given time from now.
func (f LeaseFile) Save(left time.Duration) error { return f.saveExpiry(time.Now().Add(left)) }

func (f LeaseFile) saveExpiry(until time.Time) error {
	// Read this clock first. A stall before the next reading then shortens the lease instead of extending it.
	now, err := sinceBoot()
	if err != nil {
		return err
	}

	err = f.write(fmt.Appendf(nil, "%020d\n", int64(now+max(time.Until(until), 0))))
	if err != nil {
		return fmt.Errorf("save the lease expiry: %w", err)
	}

	return nil
}

// write overwrites the file in place. The content has a fixed length and takes one write to memory, so it is atomic
// even if the process is killed.
func (f LeaseFile) write(content []byte) error {
	file, err := os.OpenFile(string(f), os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}

	_, err = file.WriteAt(content, 0)

	return errors.Join(err, file.Close())
}

// Load implements LeaseStore.
func (f LeaseFile) Load() (time.Duration, bool, error) {
	content, err := os.ReadFile(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, false, nil
	}

	if err != nil {
		return 0, false, fmt.Errorf("load the lease expiry of the previous run: %w", err)
	}

	// A corrupt file counts as an expired lease.
	var end time.Duration
	if text, whole := strings.CutSuffix(string(content), "\n"); whole {
		end = parseNanoseconds(text)
	}

	now, err := sinceBoot()
	if err != nil {
		return 0, false, err
	}

	if end <= now {
		return 0, true, nil
	}

	return end - now, true, nil
}

// parseNanoseconds parses a time since the boot. It returns 0 for invalid text.
func parseNanoseconds(text string) time.Duration {
	ns, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0
	}

	return time.Duration(ns)
}

// sinceBoot reads CLOCK_BOOTTIME, which keeps running while the machine is suspended, as the leader's clock does.
func sinceBoot() (time.Duration, error) {
	var now unix.Timespec

	err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now)
	if err != nil {
		return 0, fmt.Errorf("read CLOCK_BOOTTIME: %w", err)
	}

	return time.Duration(now.Nano()), nil
}
