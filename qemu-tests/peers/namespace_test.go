//go:build vm

package peers

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
)

// stockPeer is the version of MooseFS from which Antler's is built.
var stockPeer = peer{name: "moosefs", suite: "trixie", packages: []string{"moosefs-master", "moosefs-client"}}

// The values of CHANGELOG_SAVE_MODE that are compared.
const (
	neverFlush  = 0
	alwaysFlush = 2
)

const (
	clients = 16
	// A rate is the median of rateRuns runs of rateTime each.
	rateRuns = 5
	rateTime = 4 * time.Second
)

func (b *bench) namespace(v *Verdict) {
	ours, safe, unsafe := b.antlerRate(), b.stockRate(alwaysFlush), b.stockRate(neverFlush)

	v.Set("stock_version", b.version(stockPeer))
	v.Set("antler_per_s", math.Round(ours))
	v.Set("stock_safe_per_s", math.Round(safe))
	v.Set("stock_default_per_s", math.Round(unsafe))
	v.Ratio("ratio_to_stock_default", ours, unsafe)

	ratio := v.Ratio("ratio_to_stock_safe", ours, safe)
	v.Require(ratio >= 2, "ratio_to_stock_safe is %.2f; the target is at least 2", ratio)
}

// slowDisks repeats namespace on emulated disks. A virtual host's disk can flush so quickly that the processors, which
// all nodes share, limit the rate.
func (b *bench) slowDisks(v *Verdict) {
	b.flushTime = 2 * time.Millisecond

	defer func() { b.flushTime = 0 }()

	b.namespace(v)
}

// antlerRate measures from a node that is not active.
func (b *bench) antlerRate() float64 {
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()

	a := b.bootAntler(0)
	defer b.close(a)

	active, err := a.awaitActive(ctx)
	require.NoError(b, err)

	m := a.Machine(a.Others(active)[0])
	dir, err := a.mount(ctx, m)
	require.NoError(b, err)

	return b.rate(a.Cluster, m, dir)
}

// stockRate measures one stock master from another node. Changes of names need no chunkserver.
func (b *bench) stockRate(saveMode int) float64 {
	const dir = "/run/mfs"

	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()

	c := b.newPeer(ctx, stockPeer, nil)
	defer c.Close()

	master, client := c.Machines[0], c.Machines[1]
	c.Logf("stock mfsmaster, CHANGELOG_SAVE_MODE=%d", saveMode)
	require.NoError(b, c.PowerOn(ctx, master, client))
	b.mustRun(master, fmt.Sprint(startScript, " ", saveMode))
	b.mustRun(client, "mkdir "+dir+"; mfsmount -H 10.77.0.11 "+dir+" >/run/mfsmount.log 2>&1 || { cat /run/mfsmount.log; exit 1; }")

	return b.rate(c, client, dir)
}

// rate returns how many directories the clients create, rename and remove in a second. They share the machine's mount.
func (b *bench) rate(c *lab.Cluster, m *lab.Machine, dir string) float64 {
	for _, node := range c.Machines {
		if b.flushTime > 0 && node.On() {
			require.NoError(b, node.SlowFlushes(b.flushTime))
		}
	}

	rates := make([]float64, rateRuns)

	for i := range rates {
		rates[i] = b.number(m, fmt.Sprintf("%s names %s %d %s", lab.Agent, dir, clients, rateTime)) / rateTime.Seconds()
	}

	c.Logf("operations per second: %.0f", rates)
	slices.Sort(rates)

	return rates[rateRuns/2]
}

// number runs a script that prints one number.
func (b *bench) number(m *lab.Machine, script string) float64 {
	n, err := strconv.ParseFloat(strings.TrimSpace(b.mustRun(m, script)), 64)
	require.NoError(b, err, script)

	return n
}
