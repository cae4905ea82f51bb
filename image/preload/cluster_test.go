//go:build packages

package preload_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"antler/image/debian"
	"antler/image/preload"
	"antler/services/mfs/files"
	"antler/services/mfs/protocol"
)

// timeout is shorter than the 30 s after which mfsmaster has a client that waits for a lock retry.
const timeout = 25 * time.Second

// root holds Debian's MooseFS for the host architecture, and the preload libraries.
var root = os.Getenv("ANTLER_MOOSEFS_ROOT")

// TestMain re-executes the tests in new network, mount and PID namespaces.
func TestMain(m *testing.M) {
	if root == "" {
		if err := runIsolated(context.Background()); err != nil {
			log.Fatal(err)
		}

		return
	}

	if err := addAddresses(); err != nil {
		log.Fatal(err)
	}

	m.Run()
}

func runIsolated(ctx context.Context) error {
	tree := debian.Tree{
		Suite: "trixie", Arch: runtime.GOARCH, Sources: debian.Sources("trixie", "main"),
		Packages: []string{"moosefs-master", "moosefs-chunkserver", "moosefs-client"},
	}

	dir, err := tree.Cached(ctx, "../../build/cache", "moosefs")
	if err != nil {
		return err
	}

	root, err := filepath.Abs(filepath.Join(dir, "root"))
	if err != nil {
		return err
	}

	libraries, err := preload.Build(ctx, root, runtime.GOARCH)
	if err != nil {
		return err
	}

	for path, library := range libraries {
		if err := os.WriteFile(filepath.Join(root, filepath.Base(path)), library, 0o644); err != nil {
			return err
		}
	}

	cmd := exec.CommandContext(ctx, "unshare", append([]string{"--net", "--pid", "--mount-proc", "--kill-child"}, os.Args...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "ANTLER_MOOSEFS_ROOT="+root), os.Stdout, os.Stderr

	return cmd.Run()
}

// addAddresses adds a subnet to the loopback interface, because a chunkserver rejects 127.0.0.0/8.
func addAddresses() error {
	lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}
	if err := netlink.LinkSetUp(lo); err != nil {
		return err
	}

	return netlink.AddrAdd(lo, &netlink.Addr{IPNet: &net.IPNet{IP: net.IPv4(192, 0, 2, 1), Mask: net.CIDRMask(24, 32)}})
}

// cluster is a master, a chunkserver and two clients. They reach the master through links that can drop packets.
type cluster struct {
	*testing.T

	address, data, logs string
	master              *exec.Cmd

	// The chunkserver's process and configuration file.
	chunkserverCmd    *exec.Cmd
	chunkserverConfig string

	chunkserver, writer, other *link
}

var clusters atomic.Int32

func newCluster(t *testing.T, journal bool) *cluster {
	t.Parallel()

	c := &cluster{T: t, address: fmt.Sprintf("192.0.2.%d", clusters.Add(1)), data: t.TempDir(), logs: t.TempDir()}
	require.NoError(t, os.WriteFile(filepath.Join(c.data, "metadata.mfs"), []byte(files.Empty), 0o600))

	if journal {
		require.NoError(t, files.MakeJournal(c.data))
	}

	t.Cleanup(func() {
		if t.Failed() {
			t.Log(c.output("mfsmaster"), c.output("mfschunkserver"), c.output("mfsmount"))
		}
	})

	c.chunkserver, c.writer, c.other = c.link("9420"), c.link("9421"), c.link("9421")
	c.startMaster()
	c.chunkserverConfig = c.settings("DATA_PATH="+t.TempDir(), "HDD_CONF_FILENAME="+c.file(c.chunkserver.dir), "MASTER_HOST="+c.address,
		"MASTER_PORT="+c.chunkserver.port, "MASTER_RECONNECTION_DELAY=1", "CSSERV_LISTEN_HOST="+c.address)
	c.startChunkserver()
	c.mount(c.writer)
	c.mount(c.other)
	require.Eventually(t, func() bool {
		info, err := protocol.Probe(t.Context(), c.address+":9421")

		return err == nil && info.AvailSpace > 0
	}, timeout, 50*time.Millisecond, "the master reports no available space")

	return c
}

func (c *cluster) startMaster() {
	require.NoError(c, files.ReplayJournal(c.data))

	c.master = c.start("sbin/mfsmaster", "-f", "-a", "-c", c.settings("DATA_PATH="+c.data, "CHANGELOG_SAVE_MODE=2",
		"EXPORTS_FILENAME="+c.file("* / rw,alldirs,maproot=0:0"), "TOPOLOGY_FILENAME="+c.file(),
		"MATOCL_LISTEN_HOST="+c.address, "MATOCS_LISTEN_HOST="+c.address, "MATOML_LISTEN_HOST="+c.address), "start")
}

func (c *cluster) stopMaster(by syscall.Signal) {
	require.NoError(c, c.master.Process.Signal(by))
	_ = c.master.Wait()
}

func (c *cluster) startChunkserver() {
	c.chunkserverCmd = c.start("sbin/mfschunkserver", "-f", "-c", c.chunkserverConfig, "start")
}

func (c *cluster) killChunkserver() {
	require.NoError(c, c.chunkserverCmd.Process.Kill())
	_ = c.chunkserverCmd.Wait()
}

// slowDisk blocks the next chunkserver's disk scan by making its chunk list a FIFO.
func (c *cluster) slowDisk() (read func()) {
	list := filepath.Join(c.chunkserver.dir, ".chunkdb")
	require.NoError(c, syscall.Mkfifo(list, 0o600))

	return func() { c.run(c.chunkserver, ": > .chunkdb") }
}

func (c *cluster) mount(l *link) {
	c.Cleanup(func() { _ = syscall.Unmount(l.dir, syscall.MNT_DETACH) })
	c.start("bin/mfsmount", "-f", "-H", c.address, "-P", l.port, "-o", "mfserroronlostchunk,mfserroronnospace,mfsfsyncmintime=0.0,mfsnice=0,mfswritecachesize=16", l.dir)
	require.Eventually(c, func() bool {
		_, err := os.Stat(filepath.Join(l.dir, ".masterinfo"))

		return err == nil
	}, time.Minute, 50*time.Millisecond, "mfsmount did not mount")
}

func (c *cluster) file(lines ...string) string {
	path := filepath.Join(c.TempDir(), "file")
	require.NoError(c, os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600))

	return path
}

func (c *cluster) settings(lines ...string) string {
	return c.file(append(lines, "WORKING_USER=root", "WORKING_GROUP=root", "NICE_LEVEL=0")...)
}

// start runs a program below usr with Debian's own libraries. The process is killed when the test ends.
func (c *cluster) start(program string, args ...string) *exec.Cmd {
	loader, _ := filepath.Glob(root + "/usr/lib/*/ld-linux*")
	require.NotEmpty(c, loader)

	args = append([]string{"--library-path", filepath.Dir(loader[0]), filepath.Join(root, "usr", program)}, args...)

	switch program {
	case "sbin/mfsmaster":
		args = append([]string{"--preload", root + "/tables.so:" + root + "/headstart.so:" + root + "/groupcommit.so"}, args...)
	case "sbin/mfschunkserver":
		args = append([]string{"--preload", root + "/tables.so"}, args...)
	}

	out, err := os.OpenFile(filepath.Join(c.logs, filepath.Base(program)), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	require.NoError(c, err)

	defer out.Close()

	cmd := exec.CommandContext(c.Context(), loader[0], args...)
	cmd.Stdout, cmd.Stderr = out, out
	require.NoError(c, cmd.Start())
	c.Cleanup(func() { _ = cmd.Wait() })

	return cmd
}

func (c *cluster) tool(name string, args ...string) {
	require.NoError(c, c.start("bin/"+name, args...).Wait(), c.output(name))
}

func (c *cluster) output(program string) string {
	text, _ := os.ReadFile(filepath.Join(c.logs, program))

	return string(text)
}

// begin starts a shell script in a client's mount. The test must not open files there itself, because its next child
// process would block closing the inherited descriptor.
func (c *cluster) begin(client *link, script string) (await func() string) {
	var out []byte

	done := make(chan error, 1)

	go func() {
		var err error

		out, err = exec.CommandContext(c.Context(), "sh", "-ec", "cd "+client.dir+"; "+script).CombinedOutput()
		done <- err
	}()

	return func() string {
		select {
		case err := <-done:
			require.NoError(c, err, "%s: %s", script, out)
		case <-time.After(timeout):
			c.Fatalf("%s: timed out after %s", script, timeout)
		}

		return string(out)
	}
}

func (c *cluster) run(client *link, script string) string { return c.begin(client, script)() }

// link is a proxy between the master and a chunkserver or client, whose working directory is dir.
type link struct {
	port, dir string

	// dropType is the packet type to drop, or 0.
	dropType atomic.Uint32
	// dialGate is locked to block new connections.
	dialGate sync.RWMutex

	mu    sync.Mutex
	seen  map[uint32]int
	conns []net.Conn
}

func (c *cluster) link(to string) *link {
	listener, err := new(net.ListenConfig).Listen(c.Context(), "tcp", c.address+":0")
	require.NoError(c, err)
	c.Cleanup(func() { _ = listener.Close() })

	l := &link{dir: c.TempDir(), seen: map[uint32]int{}}
	_, l.port, _ = net.SplitHostPort(listener.Addr().String())

	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			go l.connect(c.Context(), near, net.JoinHostPort(c.address, to))
		}
	}()

	return l
}

// connect dials the master, retrying until it is up, and forwards packets in both directions.
func (l *link) connect(ctx context.Context, near net.Conn, to string) {
	for again := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-again {
		// Probe the master first, as antlerd does before it admits clients; see metadata.LocalMaster.
		if strings.HasSuffix(to, ":9421") {
			if _, err := protocol.Probe(ctx, to); err != nil {
				continue
			}
		}

		l.dialGate.RLock()
		far, err := new(net.Dialer).DialContext(ctx, "tcp", to)
		l.dialGate.RUnlock()

		if err != nil {
			continue
		}

		l.mu.Lock()
		l.conns = append(l.conns, near)
		l.mu.Unlock()

		go l.forward(near, far)

		l.forward(far, near)

		return
	}
}

// forward copies packets and splits each into two writes, as a network may.
func (l *link) forward(to, from net.Conn) {
	defer to.Close()

	for {
		packet := make([]byte, 8)
		if _, err := io.ReadFull(from, packet); err != nil {
			return
		}

		packet = append(packet, make([]byte, binary.BigEndian.Uint32(packet[4:]))...)
		if _, err := io.ReadFull(from, packet[8:]); err != nil {
			return
		}

		kind := binary.BigEndian.Uint32(packet)
		if kind == 0 || kind != l.dropType.Load() {
			_, _ = to.Write(packet[:len(packet)/2])
			_, _ = to.Write(packet[len(packet)/2:])
		}

		l.mu.Lock()
		l.seen[kind]++
		l.mu.Unlock()
	}
}

// expect returns a function that waits until the next packet of the type has been forwarded or dropped.
func (l *link) expect(t require.TestingT, kind uint32) (await func()) {
	seen := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()

		return l.seen[kind]
	}
	before := seen()

	return func() {
		require.Eventually(t, func() bool { return seen() > before }, timeout, 10*time.Millisecond, "no packet of type %d", kind)
	}
}

// drop starts dropping packets of the type.
func (l *link) drop(t require.TestingT, kind uint32) (await func()) {
	l.dropType.Store(kind)

	return l.expect(t, kind)
}

// heal closes the link's connections and stops dropping packets.
func (l *link) heal() {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.dropType.Store(0)

	for _, conn := range l.conns {
		_ = conn.Close()
	}
}
