//go:build vm

package image

import (
	"bufio"
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
)

// TestRaspberryPi3 boots the card on an emulated board, with that board's device tree and the initrd's drivers for it.
func TestRaspberryPi3(t *testing.T) {
	figures := report(t, "the image boots from the card of a Raspberry Pi 3, as emulated by QEMU")

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	c, _ := newNode(ctx, t, "")
	card := filepath.Join(t.TempDir(), "card")
	// QEMU requires a card size that is a power of two.
	run(t, "build/bin/antlerctl", "flash", "build/image/antler.img", card, "--node-config", filepath.Join("build/lab/image/config", filepath.Base(c.ConfigFile("n1"))), "--size", "4GiB")

	console := startPi(ctx, t, card)
	begin := time.Now()

	var output strings.Builder

	for console.Scan() {
		output.WriteString(console.Text() + "\n")

		if event, found := lab.ParseEvent(console.Text()); found && event.Kind == "node.started" {
			figures["boot_to_antlerd_s"] = seconds(begin)

			require.Equal(t, "n1", event.Node, "antlerd must use the configuration on the card")

			return
		}
	}

	t.Fatalf("antlerd did not start: %v\n%s", console.Err(), output.String())
}

// startPi starts the board and returns a scanner of its console. The board runs until the test finishes.
func startPi(ctx context.Context, t *testing.T, card string) *bufio.Scanner {
	t.Helper()

	arguments, err := os.ReadFile(root + "build/image/cmdline")
	require.NoError(t, err)

	socket := filepath.Join(t.TempDir(), "console")
	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)

	defer listener.Close()

	// Disable the watchdog: the emulated board resets when it is armed, instead of when it expires.
	qemu := exec.CommandContext(ctx, "qemu-system-aarch64", "-M", "raspi3b", "-display", "none",
		"-dtb", root+"build/image/boot/bcm2837-rpi-3-b.dtb", "-kernel", root+"build/image/vmlinuz", "-initrd", root+"build/image/initrd.img",
		"-append", strings.TrimSpace(string(arguments))+" module_blacklist=bcm2835_wdt",
		"-drive", "if=sd,format=raw,cache=unsafe,file="+card, "-chardev", "socket,id=console,path="+socket, "-serial", "chardev:console")
	qemu.Stderr = os.Stderr
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	require.NoError(t, qemu.Start())

	t.Cleanup(func() {
		_ = qemu.Process.Kill()
		_ = qemu.Wait()
	})

	conn, err := listener.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })

	deadline, _ := ctx.Deadline()
	require.NoError(t, conn.SetDeadline(deadline))

	return bufio.NewScanner(conn)
}
