// Package testcluster runs real MooseFS processes on the build host, for tests and benchmarks. Each process is either
// Antler's build or Debian's.
//
// A package that uses it calls Main from its TestMain. The tests then run in network, mount and PID namespaces of their
// own, so that no process, mount or address outlives them, even after a crash.
package testcluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"

	"antler/image/moosefs"
)

// Build selects a build of a program.
type Build string

// The builds. Programs that a build lacks come from the next one in this list.
const (
	// Sanitized is Antler's master with ASan and UBSan. A report of either fails the test.
	Sanitized Build = "sanitized"
	// Ours is Antler's master, chunkserver and mount, and the default. With SANITIZE=1 it means Sanitized.
	Ours Build = "ours"
	// Stock is Debian's programs, including the metalogger and the tools.
	Stock Build = "stock"
)

// Root returns the directory that holds the build's programs.
func (b Build) Root() string { return os.Getenv(b.variable()) }

func (b Build) variable() string { return "ANTLER_MOOSEFS_" + string(b) }

// Argv returns the command line that runs a program such as "mfsmaster" or "mfssetquota" with Debian's libraries.
func Argv(tb testing.TB, build Build, program string, args ...string) []string {
	tb.Helper()
	order := []Build{Ours, Stock}
	switch {
	case build == Stock:
		order = []Build{Stock}
	case build == Sanitized || os.Getenv("SANITIZE") == "1":
		order = []Build{Sanitized, Ours, Stock}
	}
	for _, b := range order {
		if found, _ := filepath.Glob(filepath.Join(b.Root(), "usr/*bin", program)); len(found) > 0 {
			return HostArgv(tb, found[0], args...)
		}
	}
	tb.Fatalf("no build of MooseFS has the program %s", program)
	return nil
}

// HostArgv returns the command line that runs the program at path with Debian's libraries.
func HostArgv(tb testing.TB, path string, args ...string) []string {
	tb.Helper()
	if Stock.Root() == "" {
		tb.Fatal("TestMain must call testcluster.Main")
	}
	loader, err := moosefs.Loader(Stock.Root())
	if err != nil {
		tb.Fatal(err)
	}
	return append(append(loader, path), args...)
}

// Main builds the programs and runs the tests in new namespaces. It does not return.
func Main(m *testing.M) {
	if Stock.Root() != "" {
		exitOn(addAddresses())
		os.Exit(m.Run())
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := runIsolated(ctx)
	stop()
	exitOn(err)
	os.Exit(0)
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "testcluster:", err)
		os.Exit(1)
	}
}

func checkHost() error {
	if os.Geteuid() != 0 {
		return errors.New("these tests create namespaces and mounts: run them as root")
	}
	fuse, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("these tests need FUSE: %w: run \"modprobe fuse\", or give the container that device", err)
	}
	fuse.Close()
	if out, err := exec.Command("unshare", append(unshareFlags, "true")...).CombinedOutput(); err != nil {
		return fmt.Errorf("these tests need namespaces, and a container therefore CAP_SYS_ADMIN: %w: %s", err, out)
	}
	return nil
}

var unshareFlags = []string{"--net", "--pid", "--mount-proc", "--kill-child"}

// runIsolated runs the test binary again as the first process of new namespaces, with a temporary directory of its own.
func runIsolated(ctx context.Context) error {
	if err := checkHost(); err != nil {
		return err
	}
	env, err := buildAll(ctx)
	if err != nil {
		return err
	}
	tmp, err := os.MkdirTemp("", "mfs")
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "unshare", append(unshareFlags, os.Args...)...)
	cmd.Env = append(append(os.Environ(), "TMPDIR="+tmp), env...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	// The kernel sends this signal when the thread that started the child exits.
	runtime.LockOSThread()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return errors.Join(cmd.Run(), os.RemoveAll(tmp))
}

// buildAll returns the environment variables that name the root of each build.
func buildAll(ctx context.Context) ([]string, error) {
	cache, err := Cache()
	if err != nil {
		return nil, err
	}
	ours, err := moosefs.Build(ctx, cache, runtime.GOARCH)
	if err != nil {
		return nil, err
	}
	sanitized, err := moosefs.BuildSanitized(ctx, cache)
	if err != nil {
		return nil, err
	}
	stock, err := moosefs.Stock(ctx, cache, runtime.GOARCH)
	return []string{Ours.variable() + "=" + ours, Sanitized.variable() + "=" + sanitized, Stock.variable() + "=" + stock}, err
}

// Cache returns the build cache of the source tree that contains the working directory.
func Cache() (string, error) {
	dir, err := os.Getwd()
	for ; err == nil && dir != "/"; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return filepath.Join(dir, "build/cache"), nil
		}
	}
	return "", errors.Join(errors.New("the working directory is not in Antler's source tree"), err)
}

// addAddresses makes 198.18.0.0/16, which is reserved for benchmarks, local. A chunkserver rejects 127.0.0.0/8.
func addAddresses() error {
	lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}
	if err := netlink.LinkSetUp(lo); err != nil {
		return err
	}
	return netlink.AddrAdd(lo, &netlink.Addr{IPNet: &net.IPNet{IP: net.IPv4(198, 18, 0, 1), Mask: net.CIDRMask(16, 32)}})
}
