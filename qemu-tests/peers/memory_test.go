//go:build vm

package peers

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/constants"
	"antler/qemu-tests/lab"
)

const (
	memoryLimitMB = 100
	// imageBytesPerFile is less than a file takes in mfsmaster's metadata image. The Raft log that made the files is far
	// smaller, so a node that receives this much has received a snapshot.
	imageBytesPerFile = 40
	// The leader compacts its log within compactionTime after it has that many entries, and must then send a snapshot.
	compactedEntries, compactionTime = 25_000, 25 * time.Second
)

// memory erases the metadata of one node, lets the leader send it a snapshot, and reads the peak memory of each antlerd.
func (b *bench) memory(v *Verdict) {
	a := b.bootAntler(b.files)
	defer b.close(a)

	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()

	active, err := a.awaitActive(ctx)
	require.NoError(b, err)

	blank := a.Machine(a.Others(active)[0])
	b.compactLog(ctx, a, blank)
	v.Set("files", b.files)
	v.Set("before_transfer_mb", b.peakMemory(a.Machines...))

	a.PowerCut(blank)

	_, err = blank.OnDisk(ctx, a.MetadataDisk(), "rm -r "+constants.ReplicaSubdir)
	require.NoError(b, err)
	require.NoError(b, a.PowerOn(ctx, blank))

	// The node reboots so quickly that the status can still be healthy.
	require.NoError(b, a.AwaitStatus(ctx, "the advice to replace "+blank.Name, func(status *antlerv1.ClusterStatus) bool {
		return lab.NeedsReplacement(status, blank.Name)
	}))
	require.NoError(b, a.ReplaceNode(ctx, blank))
	require.NoError(b, a.awaitReady(ctx))

	received := b.number(blank, `awk '$1 == "eth0:" { print $2 }' /proc/net/dev`)
	v.Set("received_mb", math.Round(received/1e6))
	v.Require(received >= float64(b.files*imageBytesPerFile), "%s received only %.0f bytes, so no snapshot was transferred", blank.Name, received)

	peak := b.peakMemory(a.Machines...)
	v.Set("sender_mb", b.peakMemory(active))
	v.Set("receiver_mb", b.peakMemory(blank))
	v.Set("peak_mb", peak)
	v.Require(peak < memoryLimitMB, "antlerd used %.0f MB; the target is under %d", peak, memoryLimitMB)
}

// compactLog makes changes on the machine until the beginning of the Raft log is gone. With a single client, each change
// is an entry.
func (b *bench) compactLog(ctx context.Context, a antler, m *lab.Machine) {
	dir, err := a.mount(ctx, m)
	require.NoError(b, err)

	for changes := 0.0; changes < compactedEntries; {
		changes += b.number(m, fmt.Sprintf("%s names %s 1 2s", lab.Agent, dir))
	}

	b.sleep(compactionTime)
}

// peakMemory returns the largest resident size that antlerd has had on any of the machines, in MB.
func (b *bench) peakMemory(machines ...*lab.Machine) (peak float64) {
	for _, m := range machines {
		kib := b.number(m, `awk '$1 == "VmHWM:" { print $2 }' /proc/$(pidof antlerd)/status`)
		peak = max(peak, math.Round(kib*1024/1e6))
	}

	return peak
}
