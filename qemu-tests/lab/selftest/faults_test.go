//go:build vm

package selftest

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
)

const (
	writeSynced = "dd if=/dev/urandom of=/var/synced bs=4k count=1 conv=fsync"
	// moment is how long a test waits to see that something does not happen.
	moment = 300 * time.Millisecond
)

func TestPowerCutLosesUnflushedData(t *testing.T) {
	for _, faults := range []bool{false, true} {
		t.Run(fmt.Sprint("DiskFaults=", faults), func(t *testing.T) {
			b := start(t, lab.Options{Nodes: 1, DiskFaults: faults})
			m := b.Machines[0]

			// A sync(2) by another program of the host would flush the data, so the test may need another attempt.
			for b.ctx.Err() == nil {
				b.run(m, "echo flushed >/var/file; sync /var/file /var; echo unflushed >>/var/file")
				b.cycle(m)

				content := b.run(m, "cat /var/file")
				require.Regexp(t, "^flushed", content)

				if content == "flushed" {
					return
				}
			}

			t.Error("unflushed data survived every power cut")
		})
	}
}

func TestDiskFaults(t *testing.T) {
	b := start(t, lab.Options{Nodes: 1, DiskFaults: true})
	m := b.Machines[0]

	require.NoError(t, m.SlowFlushes(moment))

	began := time.Now()
	b.run(m, writeSynced)
	require.GreaterOrEqual(t, time.Since(began), moment)
	require.NoError(t, m.SlowFlushes(0))

	require.NoError(t, m.StallDisk("system", true))
	b.expectBlocked(m, writeSynced, func() error { return m.StallDisk("system", false) })

	require.NoError(t, m.LieAboutFlushes("system"))
	b.run(m, "touch /var/lost; sync /var")
	b.cycle(m)
	b.run(m, "test ! -e /var/lost")

	for requests, command := range map[string]string{"read": "if=%s iflag=direct of=/dev/null", "write": "if=/dev/zero of=%s oflag=direct"} {
		command = "dd bs=4k count=1 " + fmt.Sprintf(command, "/dev/disk/by-id/lab-chunks")

		require.NoError(t, m.BreakDisk("chunks", requests))

		output, err := b.try(m, command)
		require.Error(t, err)
		require.Contains(t, output, "Input/output error")

		b.cycle(m)
		b.run(m, command)
	}
}

// expectBlocked checks that the command finishes only after release.
func (b bench) expectBlocked(m *lab.Machine, command string, release func() error) {
	b.Helper()

	finished := make(chan error, 1)

	go func() {
		_, err := m.Console().Run(b.ctx, command)
		finished <- err
	}()

	select {
	case err := <-finished:
		b.Fatalf("%s did not block: %v", command, err)
	case <-time.After(moment):
	}

	require.NoError(b.T, release())
	require.NoError(b.T, <-finished)
}

func TestFullDisk(t *testing.T) {
	b := start(t, lab.Options{Nodes: 1})
	m := b.Machines[0]

	require.NoError(t, m.FillDisk(b.ctx, "system"))

	output, err := b.try(m, writeSynced)
	require.Error(t, err)
	require.Contains(t, output, "No space left")

	require.NoError(t, m.FreeDisk(b.ctx, "system"))
	b.run(m, writeSynced)

	require.ErrorContains(t, m.StallDisk("system", true), "Options.DiskFaults")
}

func TestPause(t *testing.T) {
	b := start(t, lab.Options{})
	m := b.Machines[0]

	require.NoError(t, m.Pause())

	_, err := b.try(b.Machines[1], "ping -c 1 -W 1 10.77.0.11")
	require.Error(t, err, "the kernel must not answer for a paused machine")

	b.expectBlocked(m, "true", m.Resume)
	b.run(b.Machines[1], "until ping -c 1 -W 1 10.77.0.11; do :; done")
}

func TestNetworkFaults(t *testing.T) {
	const pings = 200

	b := start(t, lab.Options{})
	n1, n2, forward := b.Machines[0], b.Machines[1], lab.Link{From: "n1", To: "n2"}

	// With fixed neighbors, each direction works without the other.
	b.run(n1, "until ping -c 1 -W 1 10.77.0.12; do :; done; ip neighbor replace 10.77.0.12 dev eth0 lladdr 52:54:00:77:00:02")
	b.run(n2, "ip neighbor replace 10.77.0.11 dev eth0 lladdr 52:54:00:77:00:01")

	// arrivals returns how many echo requests from one machine reach the other.
	arrivals := func(from, to *lab.Machine) int {
		const counter = "awk '/^Icmp:/ && !n++ {for (i = 1; i <= NF; i++) if ($i == \"InEchos\") at = i; next} /^Icmp:/ {print $at}' /proc/net/snmp"

		before, _ := strconv.Atoi(b.run(to, counter))
		b.run(from, fmt.Sprintf("ping -q -c %d -i 0.001 -W 1 10.77.0.1%s || true", pings, to.Name[1:]))
		after, _ := strconv.Atoi(b.run(to, counter))

		return after - before
	}

	b.Switch.Set(forward, lab.Rule{Cut: true})
	require.Zero(t, arrivals(n1, n2))
	require.Equal(t, pings, arrivals(n2, n1))
	b.run(n1, "until ping -c 1 -W 1 10.77.0.13; do :; done")

	b.Switch.Set(forward, lab.Rule{Drop: 0.5})
	require.InDelta(t, pings/2, arrivals(n1, n2), pings/4)

	b.Switch.Set(forward, lab.Rule{Duplicate: 1})
	require.Greater(t, arrivals(n1, n2), pings)

	b.Switch.Set(forward, lab.Rule{Delay: moment})

	began := time.Now()
	b.run(n1, "ping -c 1 -W 60 10.77.0.12")
	require.GreaterOrEqual(t, time.Since(began), moment)

	// Relayed TCP segments are larger than the MTU, and have no checksum yet.
	b.Switch.Set(forward, lab.Rule{Delay: time.Millisecond})
	b.run(n2, "head -c 4M /dev/zero >/tmp/want; (busybox nc -l -p 7 -e sh -c 'cat >/tmp/got' >/dev/null 2>&1 &)")
	b.run(n1, "until head -c 4M /dev/zero | busybox nc 10.77.0.12 7; do sleep 0.1; done")
	b.run(n2, "until cmp /tmp/want /tmp/got; do sleep 0.1; done")

	b.Switch.HealAll()
	require.Equal(t, pings, arrivals(n1, n2))
}
