package testcluster

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/services/mfs/files"
	"antler/services/mfs/protocol"
)

// The master's ports.
const (
	MetaloggerPort  = "9419"
	ChunkserverPort = "9420"
	ClientPort      = "9421"
)

// Cluster is one file system. Clusters have separate addresses, so tests may run in parallel.
type Cluster struct {
	// Address is the IP address on which the cluster's masters listen.
	Address string
	// Data is the master's data directory. It starts with empty metadata.
	Data string
	// Exports is the master's exports file. It gives every client full access.
	Exports string

	tb testing.TB
}

// New returns a cluster in which nothing runs yet.
func New(tb testing.TB) *Cluster {
	c := &Cluster{tb: tb, Address: NewAddress(), Data: tb.TempDir()}
	c.Exports = c.File("* / rw,alldirs,admin,maproot=0:0", "* . rw")
	require.NoError(tb, os.WriteFile(filepath.Join(c.Data, "metadata.mfs"), []byte(files.Empty), 0o600))
	return c
}

var addresses atomic.Uint32

// NewAddress returns a local IP address that nothing uses.
func NewAddress() string {
	n := addresses.Add(1)
	return fmt.Sprintf("198.18.%d.%d", n/250, n%250+1)
}

// Addr returns the master's address with a port.
func (c *Cluster) Addr(port string) string { return net.JoinHostPort(c.Address, port) }

// Client returns a client for the master's status requests.
func (c *Cluster) Client() protocol.Client { return protocol.Client{Address: c.Addr(ClientPort)} }

// Master starts a master that recovers from changelogs (-a) and flushes each change. See AwaitMaster.
func (c *Cluster) Master(options Options) *Process {
	if options.Dir == "" {
		options.Dir = c.Data
	}
	return c.daemon("mfsmaster", options, []string{"-a"}, func(o Options) []string {
		return []string{
			"DATA_PATH=" + o.Dir, "CHANGELOG_SAVE_MODE=2", "EXPORTS_FILENAME=" + c.Exports, "TOPOLOGY_FILENAME=" + c.File(),
			"MATOCL_LISTEN_HOST=" + c.Address, "MATOCS_LISTEN_HOST=" + c.Address, "MATOML_LISTEN_HOST=" + c.Address,
		}
	})
}

// Chunkserver starts a chunkserver with an address of its own. See AwaitChunkservers.
func (c *Cluster) Chunkserver(options Options) *Process {
	data, address := c.tb.TempDir(), NewAddress()
	return c.daemon("mfschunkserver", options, nil, func(o Options) []string {
		return append(c.masterSettings(o, ChunkserverPort),
			"DATA_PATH="+data, "HDD_CONF_FILENAME="+c.File(o.Dir), "CSSERV_LISTEN_HOST="+address)
	})
}

// Metalogger starts Debian's metalogger.
func (c *Cluster) Metalogger(options Options) *Process {
	return c.daemon("mfsmetalogger", options, nil, func(o Options) []string {
		return append(c.masterSettings(o, MetaloggerPort), "DATA_PATH="+o.Dir)
	})
}

func (c *Cluster) masterSettings(o Options, port string) []string {
	return []string{"MASTER_HOST=" + c.Address, "MASTER_PORT=" + o.port(port), "MASTER_RECONNECTION_DELAY=1"}
}

func (o Options) port(standard string) string {
	if o.MasterPort != "" {
		return o.MasterPort
	}
	return standard
}

func (c *Cluster) daemon(name string, options Options, flags []string, defaults func(Options) []string) *Process {
	c.tb.Helper()
	if options.Dir == "" {
		options.Dir = c.tb.TempDir()
	}
	p := newProcess(c.tb, name, options, func(o Options) []string {
		settings := map[string]string{}
		for _, line := range slices.Concat([]string{"WORKING_USER=root", "WORKING_GROUP=root", "NICE_LEVEL=0"}, defaults(o), o.Config) {
			key, _, _ := strings.Cut(line, "=")
			settings[strings.TrimSpace(key)] = line
		}
		return slices.Concat([]string{"-f", "-c", c.File(slices.Sorted(maps.Values(settings))...)}, flags, o.Args, []string{"start"})
	})
	p.Start()
	return p
}

// File writes lines to a new temporary file and returns its path.
func (c *Cluster) File(lines ...string) string {
	path := filepath.Join(c.tb.TempDir(), "file")
	require.NoError(c.tb, os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	return path
}

// AwaitMaster waits until a master answers, and returns its status.
func (c *Cluster) AwaitMaster() protocol.Info {
	c.tb.Helper()
	var info protocol.Info
	Await(c.tb, "the master to answer", func() bool {
		var err error
		info, err = c.Client().Info(c.tb.Context())
		return err == nil
	})
	return info
}

// AwaitChunkservers waits until n chunkservers are connected and the master has counted their space.
func (c *Cluster) AwaitChunkservers(n int) {
	c.tb.Helper()
	Await(c.tb, fmt.Sprintf("%d chunkservers", n), func() bool {
		servers, err := c.Client().Chunkservers(c.tb.Context())
		servers = slices.DeleteFunc(servers, func(s protocol.Chunkserver) bool { return !s.Connected || s.Total == 0 })
		return err == nil && len(servers) == n && c.AwaitMaster().AvailSpace > 0
	})
}

// Tool runs one of Debian's tools, such as mfssetquota, requires success, and returns its output.
func (c *Cluster) Tool(name string, args ...string) string {
	c.tb.Helper()
	ctx, cancel := context.WithTimeout(c.tb.Context(), Timeout)
	defer cancel()
	argv := Argv(c.tb, Stock, name, args...)
	out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
	require.NoError(c.tb, err, "%s %s: %s", name, args, out)
	return string(out)
}
