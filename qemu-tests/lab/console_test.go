package lab

import (
	"bufio"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOutputBetweenMarkers(t *testing.T) {
	for name, seen := range map[string][]string{
		"in order":                   {"stty -echo; echo lab-''begin-2; pidof x", "lab-begin-2.", "lab-begin-2.", "answer: 7", "# lab-end-2 0.", "lab-end-2 0."},
		"prompt before the marker":   {"# lab-begin-2.", "answer: 7", "# lab-end-2 0."},
		"output before the markers":  {"answer: 6", "# lab-begin-2.", "answer: 7", "# lab-end-2 0."},
		"markers of another command": {"lab-begin-21.", "answer: 6", "lab-end-21 0.", "lab-begin-2.", "answer: 7", "lab-end-2 0."},
	} {
		t.Run(name, func(t *testing.T) {
			var lines []ConsoleLine
			for _, text := range seen {
				lines = append(lines, ConsoleLine{Text: text})
			}

			got := newMarkers(2).between(lines)
			assert.Equal(t, "answer: 7\n", got)
		})
	}
}

// The kernel prints the watchdog warning at the moment when antlerd is killed.
func TestRunToleratesKernelOutputInMarkers(t *testing.T) {
	const watchdog = "[   79.082108] watchdog: watchdog0: watchdog did not stop!\n"

	for name, seen := range map[string]struct {
		begin, end string
		fails      bool
	}{
		"at the end of a marker": {"lab-begin-1" + watchdog + ".\nlab-begin-1.\n", "lab-end-1 0" + watchdog + ".\nlab-end-1 0.\n", false},
		"inside a marker":        {"lab-be" + watchdog + "gin-1.\nlab-begin-1.\n", "lab-end" + watchdog + "-1 0.\nlab-end-1 0.\n", false},
		"inside the exit status": {"lab-begin-1.\n", "lab-end-1 1" + watchdog + "27.\nlab-end-1 127.\n", true},
	} {
		t.Run(name, func(t *testing.T) {
			host, guest := net.Pipe()
			defer host.Close()

			c := newConsole()
			c.attach(host)

			go func() {
				typed := bufio.NewReader(guest)

				for _, printed := range []string{seen.begin, seen.end} {
					_, _ = typed.ReadString('\n')
					_, _ = guest.Write([]byte(printed))
				}
			}()

			_, err := c.Run(t.Context(), "systemctl kill antlerd")
			if !seen.fails {
				require.NoError(t, err)

				return
			}

			require.ErrorContains(t, err, "status 127")
		})
	}
}

func TestKernelFault(t *testing.T) {
	for line, want := range map[string]bool{
		"[  180.995957] Internal error: Oops: 0000000096000007 [#1] SMP":                                   true,
		"[  181.014921] Kernel panic - not syncing: Oops: Fatal exception":                                 true,
		"[    3.1] WARNING: CPU: 0 PID: 1 at fs/inode.c:12":                                                true,
		"[    3.1] WARNING: kernel/irq/irqdesc.c:676 at handle_irq_desc+0x54/0x68, CPU#0: drbd_w_meta/465": true,
		"[    3.1] BUG: scheduling while atomic: drbd_w_meta/465/0x00000002":                               true,
		"[    0.0] Kernel command line: panic=5 root=/dev/dm-0":                                            false,
		"antlerd[183]: warn	failed to heartbeat to":                                                        false,
	} {
		assert.Equal(t, want, kernelFault(line), line)
	}
}

func TestDrainReadsRemainingOutput(t *testing.T) {
	host, guest := net.Pipe()
	c := newConsole()
	c.attach(host)

	go func() {
		_, _ = guest.Write([]byte("antler-event: it restarts\n"))
		_ = guest.Close()
	}()

	c.drain()
	require.Equal(t, 1, c.Len())
}
