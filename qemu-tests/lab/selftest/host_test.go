//go:build vm

package selftest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/native"
)

// TestMain also serves as the programs that two tests start.
func TestMain(m *testing.M) {
	switch role := os.Getenv("SELFTEST"); role {
	case "":
		m.Run()
	case "vsock":
		_, err := unix.Socket(unix.AF_VSOCK, unix.SOCK_STREAM, 0)
		fmt.Println(errors.Is(err, unix.EAFNOSUPPORT))
	default:
		if err := holdLab(role); err != nil {
			fmt.Println(err)
		}
	}
}

// The test reads what a process may do instead of trying it, so that a broken guard does not harm the host.
func TestMachineCannotChangeTheHost(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)

	b := start(t, lab.Options{Nodes: 1, Programs: []string{self}})
	m := b.Machines[0]

	for _, process := range []string{"1", "self"} {
		sets := regexp.MustCompile(`Cap\w+:\s+(\w+)`).FindAllStringSubmatch(b.run(m, "cat /proc/"+process+"/status"), -1)
		require.Len(t, sets, 5)

		for _, set := range sets {
			bits, err := strconv.ParseUint(set[1], 16, 64)
			require.NoError(t, err)
			require.Zero(t, bits&(1<<unix.CAP_SYS_BOOT|1<<unix.CAP_SYS_TIME|1<<unix.CAP_SYS_MODULE|1<<unix.CAP_SYS_RAWIO), set[0])
		}
	}

	for _, path := range []string{"/", "/sys", "/proc/sys"} {
		require.Equal(t, "ro", b.run(m, "findmnt -no VFS-OPTIONS -M "+path+" | cut -d, -f1"), path)
	}

	b.run(m, "test ! -e /proc/sysrq-trigger || test -c /proc/sysrq-trigger")
	require.Equal(t, "fuse.lab", b.run(m, "findmnt -no FSTYPE -M /dev/watchdog"))
	require.Equal(t, "2", b.run(m, "find /dev -type b | wc -l"), "only the machine's own disks")
	require.Equal(t, "eth0 lo", b.run(m, "echo $(ls /sys/class/net)"))

	output, err := m.Console().Run(b.ctx, "SELFTEST=vsock "+filepath.Join(lab.ProgramDir, filepath.Base(self)))
	require.NoError(t, err)
	require.Contains(t, output, "true\n", "vsock must be unsupported")
}

func TestResetAffectsOneMachine(t *testing.T) {
	for name, command := range map[string]string{
		"self-fence": `echo 'antler-event: {"kind":"node.fence"}'`,
		"watchdog":   "busybox watchdog -F -T 1 -t 60 /dev/watchdog",
		"reboot":     "systemctl reboot",
	} {
		t.Run(name, func(t *testing.T) {
			const bootID = "cat /proc/sys/kernel/random/boot_id"

			b := start(t, lab.Options{})
			m, other := b.Machines[0], b.Machines[1]
			before, otherBefore, from := b.run(m, bootID), b.run(other, bootID), m.Console().Len()

			// The reset may end the shell before the command returns.
			go m.Console().Run(b.ctx, command)

			_, err := m.Console().Wait(b.ctx, from, func(line string) bool { return strings.HasSuffix(line, "init: booting") })
			require.NoError(t, err)

			require.NotEqual(t, before, b.run(m, bootID))
			require.Equal(t, otherBefore, b.run(other, bootID))
		})
	}
}

// holdLab boots a lab in dir, prints the process ID of its machine, and waits to be killed.
func holdLab(dir string) error {
	ctx := context.Background()

	c, err := lab.New(ctx, lab.Options{Dir: dir, Image: lab.PlainImage(root), Nodes: 1, DiskFaults: true, Progress: io.Discard})
	if err != nil {
		return err
	}

	m := c.Machines[0]

	if err = c.PowerOn(ctx, m); err != nil {
		return err
	}

	// The hardest case: the machine can neither run nor write.
	if err = errors.Join(m.StallDisk("system", true), m.Pause()); err != nil {
		return err
	}

	fmt.Println(m.PID())

	return m.AwaitOff(ctx)
}

func TestNothingOutlivesAKilledLab(t *testing.T) {
	t.Parallel()

	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), "SELFTEST="+dir)

	output, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())

	line, err := bufio.NewReader(output).ReadString('\n')
	require.NoError(t, err)

	process := "/proc/" + strings.TrimSpace(line)
	groups, err := os.ReadFile(process + "/cgroup")
	require.NoError(t, err, line)

	cgroups, err := native.CgroupRoot()
	require.NoError(t, err)

	cgroup := filepath.Join(cgroups, regexp.MustCompile(`(?m)^0::(/[^/]+)`).FindStringSubmatch(string(groups))[1])
	require.DirExists(t, cgroup)
	require.Equal(t, 2, loopsBelow(dir))

	require.NoError(t, cmd.Process.Kill())
	require.Error(t, cmd.Wait())

	require.Eventually(t, func() bool { return unix.Access(cgroup, unix.F_OK) != nil }, timeout, 10*time.Millisecond)
	require.NoDirExists(t, process)
	require.Zero(t, loopsBelow(dir))
}

// loopsBelow counts the loop devices whose files are below dir.
func loopsBelow(dir string) (count int) {
	paths, _ := filepath.Glob("/sys/block/loop*/loop/backing_file")

	for _, path := range paths {
		if backing, _ := os.ReadFile(path); strings.HasPrefix(string(backing), dir) {
			count++
		}
	}

	return count
}

// This test changes the user of the whole process, so it does not run in parallel.
func TestLabNeedsRoot(t *testing.T) {
	const nobody = 65534

	options := lab.Options{Dir: t.TempDir(), Image: lab.PlainImage(root)}

	require.NoError(t, syscall.Seteuid(nobody))

	_, err := lab.New(t.Context(), options)

	require.NoError(t, syscall.Seteuid(0))
	require.ErrorContains(t, err, "run it as root")
}
