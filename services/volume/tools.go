package volume

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// MooseFSTools implements Tools with the MooseFS command-line tools, version 4.57 or newer. It passes directories as
// open files under /proc/self/fd, so a tool operates on the directory that was opened even if it has since been moved.
type MooseFSTools struct {
	// Dir is the directory that contains the tools, such as /usr/bin.
	Dir string
}

// firstExtraFD is the descriptor that exec.Cmd assigns to ExtraFiles[0].
const firstExtraFD = 3

func fdPath(i int) string { return "/proc/self/fd/" + strconv.Itoa(firstExtraFD+i) }

// EnsureClass implements Tools. The class places copies on chunkservers with different IP addresses, because a node
// may run one chunkserver per disk.
func (m MooseFSTools) EnsureClass(ctx context.Context, mount *os.File, class string, copies int) error {
	have, err := m.run(ctx, []*os.File{mount}, "mfslistsclass", "-M", fdPath(0))
	if err != nil {
		return err
	}

	if slices.Contains(strings.Fields(string(have)), class) {
		return nil
	}

	_, err = m.run(ctx, []*os.File{mount}, "mfscreatesclass", "-M", fdPath(0),
		"-K", strconv.Itoa(copies)+"*/[IP]", "-c", strconv.Itoa(copies)+" copies on different nodes", class)
	if err != nil && !failedWith(err, "already in use") {
		return fmt.Errorf("create storage class %s: %w", class, err)
	}

	return nil
}

// SetClass implements Tools. A recursive call blocks the master while it walks the tree: 0.1 s for a million files on
// a PC, which is less than a snapshot of them takes.
func (m MooseFSTools) SetClass(ctx context.Context, dir *os.File, class string, recursive bool) error {
	_, err := m.run(ctx, []*os.File{dir}, "mfssetsclass", recursively(recursive, class, fdPath(0))...)
	if failedWith(err, "No such class") {
		return failf(ErrInvalid, "storage class %s does not exist: mfslistsclass lists the available classes", class)
	}

	return err
}

// SetTrashTime implements Tools.
func (m MooseFSTools) SetTrashTime(ctx context.Context, dir *os.File, d time.Duration, recursive bool) error {
	hours := fmt.Sprintf("%dh", int64(roundUp(d)/time.Hour))
	_, err := m.run(ctx, []*os.File{dir}, "mfssettrashretention", recursively(recursive, hours, fdPath(0))...)

	return err
}

func recursively(recursive bool, args ...string) []string {
	if !recursive {
		return args
	}

	return append([]string{"-r"}, args...)
}

// SetQuota implements Tools.
func (m MooseFSTools) SetQuota(ctx context.Context, dir *os.File, size, inodes uint64) error {
	args := []string{"-L", strconv.FormatUint(size, 10)}
	if inodes > 0 {
		args = append(args, "-I", strconv.FormatUint(inodes, 10))
	}

	_, err := m.run(ctx, []*os.File{dir}, "mfssetquota", append(args, fdPath(0))...)

	return err
}

// Quotas implements Tools. mfsgetquota reports usage without walking the tree.
func (m MooseFSTools) Quotas(ctx context.Context, dirs []*os.File) ([]Quota, error) {
	args := []string{"-n"}
	for i := range dirs {
		args = append(args, fdPath(i))
	}

	out, err := m.run(ctx, dirs, "mfsgetquota", args...)
	if err != nil {
		return nil, err
	}

	found := parseQuota(out)
	quotas := make([]Quota, len(dirs))

	for i, d := range dirs {
		quota, ok := found[fdPath(i)]
		if !ok {
			return nil, fmt.Errorf("mfsgetquota reported no quota for %s", d.Name())
		}

		quotas[i] = quota
	}

	return quotas, nil
}

// Snapshot implements Tools. The paths have a component after the descriptor because the tool calls lstat on its
// source, which must not be a /proc link. Without -p, each hard link would become a separate file.
func (m MooseFSTools) Snapshot(ctx context.Context, from, to *os.File, name string) error {
	_, err := m.run(ctx, []*os.File{from, to}, "mfsmakesnapshot", "-p", fdPath(0)+"/"+name, fdPath(1)+"/"+name)

	return err
}

// RemoveSnapshot implements Tools.
func (m MooseFSTools) RemoveSnapshot(ctx context.Context, parent *os.File, name string) error {
	_, err := m.run(ctx, []*os.File{parent}, "mfsrmsnapshot", "-f", fdPath(0)+"/"+name)

	return err
}

// hardQuotaColumn is the index of the hard quota in a row of mfsgetquota's output.
const hardQuotaColumn = 4

// parseQuota parses the inode and length quotas in the output of mfsgetquota -n, keyed by path:
//
//	/proc/self/fd/3:
//	soft quota grace period: 1w (default)
//	          |        current value |           soft quota | percent |           hard quota | percent |
//	 inodes   |                    0 |                    - |       - |                    - |       - |
//	 length   |                    0 |                    - |       - |                  100 |    0.00 |
func parseQuota(out []byte) map[string]Quota {
	quotas := map[string]Quota{}
	path := ""

	for line := range strings.Lines(string(out)) {
		line = strings.TrimRight(line, "\r\n")
		if strings.HasPrefix(line, "/") && strings.HasSuffix(line, ":") {
			path = strings.TrimSuffix(line, ":")

			continue
		}

		fields := strings.Split(line, "|")
		if len(fields) < 2 || path == "" {
			continue
		}

		used, err := strconv.ParseUint(strings.TrimSpace(fields[1]), 10, 64)
		if err != nil {
			continue
		}

		var limit uint64
		if len(fields) > hardQuotaColumn {
			// "-" means no limit.
			limit, _ = strconv.ParseUint(strings.TrimSpace(fields[hardQuotaColumn]), 10, 64)
		}

		quota := quotas[path]

		switch strings.TrimSpace(fields[0]) {
		case "inodes":
			quota.UsedInodes, quota.InodeLimit = used, limit
		case "length":
			quota.Used, quota.Limit = used, limit
		default:
			continue
		}

		quotas[path] = quota
	}

	return quotas
}

// toolError is the failure of a tool, with the first line of its output.
type toolError struct {
	tool, text string
	cause      error
}

func (e *toolError) Error() string {
	if e.text == "" {
		return fmt.Sprintf("%s: %v", e.tool, e.cause)
	}

	return e.tool + ": " + e.text
}

func (e *toolError) Unwrap() error { return e.cause }

// failedWith reports whether err is a tool failure whose message contains text. The tools use a single exit code for
// all failures.
func failedWith(err error, text string) bool {
	var tool *toolError

	return errors.As(err, &tool) && strings.Contains(tool.text, text)
}

// run executes a tool and kills it when ctx is done.
func (m MooseFSTools) run(ctx context.Context, files []*os.File, tool string, args ...string) ([]byte, error) {
	var stdout, stderr bytes.Buffer

	cmd := exec.CommandContext(ctx, filepath.Join(m.Dir, tool), args...)
	cmd.Env = []string{"LC_ALL=C", "PATH=" + m.Dir}
	cmd.ExtraFiles = files
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	// Do not wait for the pipes to close. A killed tool that is blocked on the mount still blocks cmd.Run; the Store's
	// call timeout covers that case.
	cmd.WaitDelay = time.Second
	// A tool that outlived antlerd could hold a directory's lock, for which an exiting thread of antlerd waits. Pdeathsig
	// fires when the parent thread exits, so pin the thread.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	if err := cmd.Run(); err != nil {
		if ctx.Err() != nil {
			err = ctx.Err()
		}

		// Some tools print their errors to standard output.
		text := firstLine(stderr.String())
		if text == "" {
			text = firstLine(stdout.String())
		}

		return nil, &toolError{tool: tool, text: text, cause: err}
	}

	return stdout.Bytes(), nil
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")

	return line
}
