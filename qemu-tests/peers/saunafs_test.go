//go:build vm

package peers

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
)

// saunafsPeer is in no Debian release. The packages after its own are what uRaft's helper script calls.
var saunafsPeer = peer{name: "saunafs", suite: "sid", packages: []string{
	"saunafs-master", "saunafs-uraft", "saunafs-chunkserver", "saunafs-client", "saunafs-adm",
	"bash", "sed", "mawk", "iputils-arping", "bsdutils", "procps", "psmisc", "netbase",
}}

// saunafsFiles stand in for what an installation sets up. uRaft's helper looks up the floating address by its name, and
// calls sudo although it runs as root here.
var saunafsFiles = map[string]string{
	"/etc/hosts":         "127.0.0.1 localhost\n" + lab.FloatingAddress + " sfsmaster\n",
	"/etc/nsswitch.conf": "hosts: files\n",
	"/usr/bin/sudo":      "#!/bin/sh\nexec \"$@\"\n",
	"/usr/bin/awk":       "#!/bin/sh\nexec mawk \"$@\"\n",
}

// The timers of SaunaFS: see testdata/saunafs.sh.
const (
	asShipped       = "shipped"
	withShortTimers = "tuned"
)

// saunafs is SaunaFS with uRaft.
type saunafs struct {
	*lab.Cluster

	timers string
}

// saunafsMount is the mount point on each node.
const saunafsMount = "/run/saunafs"

// saunafs returns a function that boots SaunaFS.
func (b *bench) saunafs(timers string) func() system {
	return func() system {
		ctx, cancel := context.WithTimeout(b.ctx, timeout)
		defer cancel()

		s := saunafs{Cluster: b.newPeer(ctx, saunafsPeer, saunafsFiles), timers: timers}
		s.Logf("SaunaFS, %s timers", timers)
		require.NoError(b, rejoin(ctx, s))

		m := s.Machines[0]

		_, err := s.mount(ctx, m)
		require.NoError(b, err)
		b.mustRun(m, "saunafs setgoal 2 "+saunafsMount)

		return s
	}
}

func (s saunafs) nodes() *lab.Cluster { return s.Cluster }

func (s saunafs) powerOn(ctx context.Context, machines ...*lab.Machine) error {
	if err := s.PowerOn(ctx, machines...); err != nil {
		return err
	}

	for _, m := range machines {
		if _, err := run(ctx, m, fmt.Sprintf("%s %s %s %s", startScript, strings.TrimPrefix(m.Name, "n"), lab.FloatingAddress, s.timers)); err != nil {
			return err
		}
	}

	return nil
}

// admin returns the command that asks the master at the address for a report.
func admin(report, address string) string {
	return "timeout 2 saunafs-admin " + report + " --porcelain " + address + " 9421"
}

func (s saunafs) awaitActive(ctx context.Context) (active *lab.Machine, err error) {
	serves := "ip -o address | grep -qF ' " + lab.FloatingAddress + "/'; " + admin("metadataserver-status", "127.0.0.1") + " | grep -q ^master"

	err = poll(ctx, "a serving master", func() (err error) {
		for _, active = range s.Machines {
			if _, err = run(ctx, active, serves); err == nil {
				break
			}
		}

		return err
	})

	return active, err
}

func (s saunafs) awaitReady(ctx context.Context) error {
	return poll(ctx, "two shadow masters and three chunkservers", func() error {
		versions := map[string]bool{}

		for _, m := range s.Machines {
			// The fields are the personality, the state and the metadata version.
			status, err := run(ctx, m, admin("metadataserver-status", "127.0.0.1"))
			if err != nil {
				return err
			}

			fields := strings.Fields(status)
			if len(fields) != 3 || fields[1] != "running" && fields[1] != "connected" {
				return fmt.Errorf("the master on %s reports %q", m.Name, status)
			}

			versions[fields[2]] = true
		}

		if len(versions) > 1 {
			return fmt.Errorf("the masters have the versions %v", versions)
		}

		// The fifth field is the total space, which a chunkserver reports after it has registered.
		_, err := run(ctx, s.Machines[0], "test $("+admin("list-chunkservers", lab.FloatingAddress)+" | mawk '$5 > 0' | wc -l) = 3")

		return err
	})
}

func (s saunafs) mount(ctx context.Context, m *lab.Machine) (string, error) {
	return saunafsMount, poll(ctx, "the mount on "+m.Name, func() error {
		_, err := run(ctx, m, fmt.Sprintf("mkdir -p %[1]s; grep -qF ' %[1]s ' /proc/mounts || sfsmount -H %[2]s %[1]s >>/var/log/sfsmount.log 2>&1", saunafsMount, lab.FloatingAddress))

		return err
	})
}

func (saunafs) violations() []string { return nil }

// poll calls try until it succeeds.
func poll(ctx context.Context, what string, try func() error) error {
	var last error

	for ; ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
		err := try()
		if err == nil {
			return nil
		}

		if last == nil || ctx.Err() == nil {
			last = err
		}
	}

	return fmt.Errorf("wait for %s: %w", what, errors.Join(ctx.Err(), last))
}
