//go:build vm

package failover

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"antler/image/debian"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/native"
)

// stockMount is where testdata/stock.sh mounts MooseFS.
const stockMount = "/tmp/mnt"

// newStock creates three native machines with the unmodified MooseFS of a Debian release, and testdata/stock.sh.
func (s *scenario) newStock(release string) *lab.Cluster {
	tree := debian.Tree{Suite: release, Arch: runtime.GOARCH, Sources: debian.Sources(release, "main"), Packages: []string{
		"moosefs-master", "moosefs-chunkserver", "moosefs-client", "fuse3", "e2fsprogs", "xfsprogs",
		"dash", "coreutils", "findutils", "mount", "libc-bin",
	}}

	cache, err := filepath.Abs(root + "cache/import")
	s.must(err)

	packages, err := tree.Cached(s.ctx, cache, release)
	s.must(err)

	dir := suite.cluster.Dir + "-" + release
	system := dir + "-root"

	s.must(native.CopyRoot(s.ctx, filepath.Join(packages, "root"), system))
	s.must(native.Furnish(system, root+"native/root"))
	s.must(native.Install("testdata/stock.sh", system+"/usr/sbin/stock"))
	s.must(native.Put(system+"/etc/passwd", []byte("root:x:0:0::/root:/bin/sh\nmfs:x:105:105::/var/lib/mfs:/bin/false\n"), 0o644))

	// Only /usr is in a machine's PATH, and bookworm's packages still use /bin.
	s.must(native.LinkIfAbsent("/bin/sh", system+"/usr/bin/sh"))

	c, err := lab.New(s.ctx, lab.Options{Dir: dir, Image: lab.PlainImage(system), Progress: os.Stdout, DiskFaults: true})
	s.must(err)
	s.Cleanup(c.Close)

	return c
}

// script runs a shell script on a native machine, and returns its output.
func (s *scenario) script(m *lab.Machine, script string) string {
	s.Helper()

	var log strings.Builder

	cmd := m.Command(s.ctx, "sh", "-ec", "PATH=$PATH:/sbin:/bin; "+script)
	cmd.Stderr = &log

	output, err := cmd.Output()
	if err != nil {
		s.must(fmt.Errorf("%s on %s: %w: %s%s", script, m.Name, err, output, &log))
	}

	return string(output)
}

// startStock starts the master and a mount on n1, and a chunkserver on every machine.
func (s *scenario) startStock(c *lab.Cluster) {
	s.must(c.PowerOn(s.ctx, c.Machines...))
	s.script(c.Machines[0], "stock master")

	for i, layout := range []string{"ext4 .", "xfs .", "ext4 srv/chunks"} {
		s.script(c.Machines[i], "stock chunkserver "+native.DevicePath("chunks")+" "+layout)
	}

	s.script(c.Machines[0], "stock mount")
}

// stopStock stops MooseFS in the order of docs/operate/import.md, and powers the machines off.
func (s *scenario) stopStock(c *lab.Cluster) {
	s.script(c.Machines[0], "stock stop-master")

	for _, m := range c.Machines {
		s.script(m, "stock stop-chunkserver")
	}

	c.PowerCut(c.Machines...)
}

// swapChunkDisks exchanges the chunk disks of the scenario's cluster for those of the other. All machines must be off.
func (s *scenario) swapChunkDisks(other *lab.Cluster) {
	for i, m := range s.cluster.Machines {
		s.must(s.cluster.SwapDisk(m, "chunks", filepath.Join(other.Machines[i].Dir, "chunks.img")))
	}
}

// describeTree returns the attributes and checksums of everything in a directory.
func (s *scenario) describeTree(m *lab.Machine, dir string) string {
	return s.script(m, "cd "+dir+`; { find . ! -type d -exec stat -c '%n %i %s %a %u %h %Y' {} +; find . -type f -exec sha256sum {} +; } | sort`)
}
