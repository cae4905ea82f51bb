//go:build vm

package durability

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
)

// journals are the file system variants for the changelog: mkfs and mount options, and whether the replica has a peer.
// The first is the one that Antler uses.
var journals = []struct {
	name, format, mount string
	// net and disk are additional DRBD options.
	net, disk string
	alone     bool
	// blocks overwrites blocks of a preallocated file instead of appending lines.
	blocks bool
}{
	{name: "Ext4", format: smallJournal},
	{name: "Ext4Overwritten", format: smallJournal, blocks: true},
	{name: "Ext4DataJournal", format: smallJournal, mount: "data=journal"},
	{name: "Ext4AsyncCommit", format: smallJournal, mount: "data=writeback,journal_async_commit"},
	{name: "Ext4FastCommit", format: smallJournal + " -O fast_commit"},
	{name: "Ext4WithoutJournal", format: "-O ^has_journal"},
	{name: "Ext4WithoutFlushes", format: smallJournal, mount: "nobarrier"},
	{name: "Ext4OverwrittenLargeBuffers", format: smallJournal, blocks: true, net: "max-buffers 8000; max-epoch-size 8000; sndbuf-size 1M; rcvbuf-size 1M;"},
	{name: "Ext4OverwrittenWithoutCork", format: smallJournal, blocks: true, net: "tcp-cork no;"},
	// The settings for disks whose cache survives a power cut.
	{name: "Ext4OverwrittenNothingFlushed", format: smallJournal, blocks: true, disk: "disk-flushes no; disk-barrier no; md-flushes no;"},
	{name: "Ext4WithoutPeer", format: smallJournal, alone: true},
}

const (
	smallJournal  = "-J size=8"
	journalRounds = 3
	journalTime   = 5 * time.Second
)

// TestJournals compares how many sequential changes per second reach the disks of both replicas. mfsmaster waits for
// these writes.
func TestJournals(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()

	image, err := lab.OpenImage(root + "image")
	require.NoError(t, err)

	c, err := lab.New(ctx, lab.Options{
		Dir: filepath.Join(root, "lab/journals"), Image: image, Agent: root + "lab/agent", Seed: 1, Progress: os.Stdout,
	})
	require.NoError(t, err)

	defer c.Close()

	r := &replicas{t: t, ctx: ctx, cluster: c}
	r.setUp()

	// Warm up: the first runs after the boot are slower.
	for range 2 {
		r.countChanges(smallJournal, "", "lines")
	}

	done := make([]float64, len(journals))

	for range journalRounds {
		for i, j := range journals {
			r.configure(j.net, j.disk)

			if j.alone {
				r.run("n1", "drbdsetup disconnect ipv4:10.77.0.11:7788 ipv4:10.77.0.12:7788")
			}

			kind := "lines"
			if j.blocks {
				kind = "blocks"
			}

			n := r.countChanges(j.format, j.mount, kind)
			c.Logf("%5.0f changes: %s", n, j.name)
			done[i] += n

			if j.alone {
				r.run("n1", "__DRBD_NODE__=n1 drbdadm -c /run/journal.res connect journal && until drbdsetup status journal | grep -q peer-disk:UpToDate; do sleep 0.2; done")
			}
		}
	}

	for i, j := range journals {
		recordCase(t, lab.Case{Name: j.name, Promise: "changes per second that reach the disks of both replicas", Passed: true, Figures: map[string]any{
			"changes_per_second": perSecond(done[i], journalRounds*journalTime), "percent_of_ext4": int(100 * done[i] / done[0]),
		}})
	}
}

// replicas is a DRBD pair that the test manages without antlerd, in a cluster that is never formed.
type replicas struct {
	t       *testing.T
	ctx     context.Context //nolint:containedctx // a test's own
	cluster *lab.Cluster
	// net and disk are the options currently applied.
	net, disk string
}

// setUp creates the DRBD device on n1 and n2. Without the third node no cluster forms, so the disks are blank.
func (r *replicas) setUp() {
	r.t.Helper()

	require.NoError(r.t, r.cluster.PowerOn(r.ctx, r.cluster.Machine("n1"), r.cluster.Machine("n2")))

	for _, name := range replicaNodes {
		r.run(name, "systemctl stop antlerd; modprobe drbd; mkdir -p /run/journal; printf '%%s' '%s' >/run/journal.res; export __DRBD_NODE__=%s; "+
			"drbdadm -c /run/journal.res create-md --force journal && drbdadm -c /run/journal.res up journal", fmt.Sprintf(resource, "", ""), name)
	}

	r.run("n1", "while ! drbdsetup status journal | grep -q 'peer-disk:Inconsistent'; do sleep 0.2; done; "+
		"drbdsetup new-current-uuid 0 --clear-bitmap && drbdsetup primary 0")
}

// configure applies the DRBD options and reconnects the replicas, because some options cannot change while connected.
func (r *replicas) configure(net, disk string) {
	r.t.Helper()

	if r.net == net && r.disk == disk {
		return
	}

	r.net, r.disk = net, disk

	for _, name := range replicaNodes {
		r.run(name, "__DRBD_NODE__=%s drbdadm -c /run/journal.res disconnect journal; echo apart", name)
	}

	for _, name := range replicaNodes {
		r.run(name, "printf '%%s' '%s' >/run/journal.res; __DRBD_NODE__=%s drbdadm -c /run/journal.res adjust journal", fmt.Sprintf(resource, net, disk), name)
	}

	r.run("n1", "until drbdsetup status journal | grep -q peer-disk:UpToDate; do sleep 0.2; done")
}

var replicaNodes = []string{"n1", "n2"}

// resource is the DRBD configuration. The relevant settings match antlerd's, and it has placeholders for additional
// net and disk options.
const resource = `global { usage-count no; } resource journal { net { protocol C; %s } disk { c-plan-ahead 0; resync-rate 100M; %s }
on n1 { device /dev/drbd0 minor 0; disk /dev/disk/by-id/nvme-QEMU_NVMe_Ctrl_replica; address 10.77.0.11:7788; meta-disk internal; }
on n2 { device /dev/drbd0 minor 0; disk /dev/disk/by-id/nvme-QEMU_NVMe_Ctrl_replica; address 10.77.0.12:7788; meta-disk internal; } }`

// countChanges recreates the file system and counts the changes written to a file in it during journalTime.
func (r *replicas) countChanges(format, mount, kind string) float64 {
	r.t.Helper()
	r.run("n1", "dd if=/dev/zero of=/dev/drbd0 bs=1M count=1 2>/dev/null; mke2fs -q -F -t ext4 -m 0 -E lazy_itable_init=0,lazy_journal_init=0,nodiscard -N 4096 %s /dev/drbd0 && "+
		"mount -o noatime,%s /dev/drbd0 /run/journal", format, mount)

	n := count(r.ctx, r.t, r.cluster.Machine("n1"), "%s /run/journal/changelog %s", kind, journalTime)

	r.run("n1", "umount /run/journal")

	return n
}

func (r *replicas) run(node, format string, args ...any) {
	r.t.Helper()

	output, err := r.cluster.Machine(node).Console().Run(r.ctx, fmt.Sprintf(format, args...))
	require.NoError(r.t, err, "%s: %s", node, output)
}
