//go:build vm

package peers

import (
	"context"
	"flag"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"antler/image/debian"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/native"
)

var allowExpired = flag.Bool("allow-expired", false, "accept a Debian mirror whose package lists have expired")

// peer is a set of Debian packages, and the script in testdata that starts them on a node.
type peer struct {
	name, suite string
	packages    []string
}

// basePackages are what the lab's commands and the start scripts need.
var basePackages = []string{"dash", "coreutils", "util-linux", "mount", "iproute2", "grep", "fuse3", "libc-bin"}

// startScript is the path of a peer's script on its nodes.
const startScript = "/usr/sbin/start-peer"

// packages returns the directory with the peer's unmodified packages, and downloads them once.
func (b *bench) packages(p peer) string {
	tree := debian.Tree{
		Suite: p.suite, Arch: runtime.GOARCH, Packages: slices.Concat(basePackages, p.packages),
		Sources: debian.Sources(p.suite, "main"), AllowExpired: *allowExpired,
	}

	cache, err := filepath.Abs(root + "cache/peers")
	require.NoError(b, err)

	dir, err := tree.Cached(b.ctx, cache, p.name)
	require.NoError(b, err, "if the mirror's package lists have expired, add PEERS_FLAGS=-allow-expired")

	return dir
}

// version returns the version of the peer's first package.
func (b *bench) version(p peer) string {
	list, err := os.ReadFile(filepath.Join(b.packages(p), "packages.txt"))
	require.NoError(b, err)

	for line := range strings.Lines(string(list)) {
		if version, found := strings.CutPrefix(line, p.packages[0]+" "); found {
			return strings.TrimSpace(version)
		}
	}

	b.Fatalf("the packages of %s lack %s", p.name, p.packages[0])

	return ""
}

// newPeer creates machines whose root is the peer's packages, its start script and the files, by path.
func (b *bench) newPeer(ctx context.Context, p peer, files map[string]string) *lab.Cluster {
	const dir = root + "lab/peers-root"

	require.NoError(b, native.CopyRoot(ctx, filepath.Join(b.packages(p), "root"), dir))
	require.NoError(b, native.Furnish(dir, root+"native/root"))
	require.NoError(b, native.Install("testdata/"+p.name+".sh", dir+startScript))

	for path, content := range files {
		require.NoError(b, native.Put(dir+path, []byte(content), 0o755))
	}

	c, err := lab.New(ctx, b.options(lab.PlainImage(dir)))
	require.NoError(b, err)
	b.Cleanup(c.Close)

	return c
}
