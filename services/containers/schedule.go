package containers

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"antler/api/resources"
)

// cpuWeight converts a nice value to a cgroup CPU weight (default 100). The kernel scales the CPU share by 1.25 per
// nice level, but compares nice values only within one cgroup.
func cpuWeight(nice int) int {
	const least, most = 1, 10000

	weight := math.Round(100 * math.Pow(1.25, float64(-nice)))

	return int(min(max(weight, least), most))
}

// schedule sets the nice value and timer slack of a container that has not started yet; its program inherits them. It
// does nothing if the process is not visible to antlerd (Talos).
func schedule(pid int, spec resources.ContainerSpecSpec) error {
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}

	if err != nil {
		return fmt.Errorf("list the threads of process %d: %w", pid, err)
	}

	slack := strconv.FormatInt(cmp.Or(spec.TimerSlack, resources.DefaultTimerSlack).Nanoseconds(), 10)

	for _, thread := range threads {
		// runc's threads may exit at any time. The one that execs the program does not.
		tid, err := strconv.Atoi(thread.Name())
		if err != nil {
			continue
		}

		err = unix.Setpriority(unix.PRIO_PROCESS, tid, spec.Nice)
		if err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("set the priority of process %d: %w", pid, err)
		}

		err = os.WriteFile(fmt.Sprintf("/proc/%d/timerslack_ns", tid), []byte(slack), 0)
		if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("set the timer slack of process %d: %w", pid, err)
		}
	}

	return nil
}

// prefetch reads a program into the page cache to speed up its first start. It is best effort.
func (p Paths) prefetch(program string) {
	inside, found := strings.CutPrefix(program, "/usr/")
	if !found {
		return
	}

	file, err := os.Open(filepath.Join(p.Usr, inside))
	if err != nil {
		return
	}
	defer file.Close()

	_, _ = io.Copy(io.Discard, file)
}
