//go:build vm

package failover

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/qemu-tests/lab"
	"antler/services/timing"
)

// What somebody does on purpose, and what is rare or takes long: `make test-planned`.

const gapShutDown = gapPowerCut

func TestPlannedRestartOfAntlerd(t *testing.T) {
	s := begin(t, "a restart of antlerd leaves the master that serves alone")
	s.outlives("systemctl restart antlerd")

	s.healthy()
	s.nothingLost()
}

// outlives checks that the master that serves goes on as the same process.
func (s *scenario) outlives(command string) {
	s.Helper()

	master := s.run(s.serving, "pidof mfsmaster")

	s.goesOn(s.harm(s.serving, command), gapSwitchover)
	s.servedBy(s.serving)

	if after := s.run(s.serving, "pidof mfsmaster"); after != master {
		s.Errorf("mfsmaster was process %s and is %s now", master, after)
	}
}

func TestPlannedShutdownOfTheServingNode(t *testing.T) {
	s := begin(t, "a serving node that is shut down in order hands over first")

	asked, off := s.shutDown(s.serving)
	s.servedBy(s.otherReplica())
	s.goesOn(asked, gapShutDown)
	s.handedOver(s.serving, off)
	s.leftNothing(s.serving)

	s.powerOn(s.serving)
	s.healthy()
	s.nothingLost()
}

// mfsmaster doesn't look whether its changelog is written, and would acknowledge on.
func TestPlannedErrorOfTheReplicasFileSystem(t *testing.T) {
	s := begin(t, "an error of the replica's file system ends its master before anything is lost, and the other replica serves")
	other := s.otherReplica()

	failed := s.harm(s.serving, "echo lab > /sys/fs/ext4/drbd0/trigger_fs_error")
	s.goesOn(failed, gapPowerCut)
	s.servedBy(other)
	s.killedFor("EXT4-fs error (device drbd0)")

	s.healthy()
	s.nothingLost()
}

// killedFor checks that the master was killed within a second after the kernel logged the message. Both appear on the
// same console.
func (s *scenario) killedFor(kernel string) {
	s.Helper()

	var found time.Time

	for _, line := range s.serving.Console().Lines(s.marks[s.serving.Name]) {
		if found.IsZero() && strings.Contains(line.Text, kernel) {
			found = line.At
		}

		event, told := lab.ParseEvent(line.Text)
		if !told || event.Kind != "metadata.master-killed" || found.IsZero() {
			continue
		}

		took := line.At.Sub(found)
		s.result.Figures["killed_after_ms"] = took.Milliseconds()

		if took > time.Second {
			s.Errorf("the kernel told of the error at %s, and mfsmaster was killed at %s", found, line.At)
		}

		return
	}

	s.Errorf("mfsmaster was not killed after the kernel logged %q", kernel)
}

func TestPlannedShutdownOfAll(t *testing.T) {
	s := begin(t, "nodes that are all shut down at once go off, and come back with everything")
	s.stop()

	for _, m := range s.cluster.Machines {
		s.askToShutDown(m)
	}

	for _, m := range s.cluster.Machines {
		s.awaitOff(m)
	}

	s.powerOn(s.cluster.Machines...)
	s.healthy()
	s.nothingLost()
}

// Which one is missing decides who may serve, and what it has to go by.
func TestPlannedColdStarts(t *testing.T) {
	s := begin(t, "after a power cut of all nodes any two of them serve, and the third joins them")
	s.stop()

	for _, missing := range s.cluster.Machines {
		s.cluster.Logf("all lose their power; %s stays off", missing.Name)

		var others []*lab.Machine

		for _, m := range s.cluster.Machines {
			s.powerCut(m)

			if m != missing {
				others = append(others, m)
			}
		}

		s.powerOn(others...)
		s.served()
		s.powerOn(missing)
		s.healthy()
	}

	s.nothingLost()
}

// Its own disk knows nothing of what it misses: the quorum does.
func TestPlannedReturnOfAnOutdatedReplica(t *testing.T) {
	s := begin(t, "a replica that misses acknowledged writes doesn't serve, though it is the only one there")
	peer := s.otherReplica()

	cut := s.powerCut(peer)
	s.goesOn(cut, gapPowerCut)
	s.outdated(peer)

	s.powerCut(s.serving)
	s.powerOn(peer)
	s.nobodyServes(20 * time.Second)
	s.must(s.cluster.AwaitStatus(s.ctx, "an outdated replica that does not serve", func(status *antlerv1.ClusterStatus) bool {
		node := lab.NodeStatus(status, peer.Name)

		return node.GetAlive() && node.GetReplica() != nil && !node.GetReplica().GetUpToDate() && lab.HasProblem(status, "NOT_SERVING", lab.AnyNode)
	}))

	back := time.Now()
	s.powerOn(s.serving)
	s.comesBack(back)
	s.healthy()
	s.nothingLost()
}

// No lease is renewed, and the third node hears both.
func TestPlannedLinkToTheLeaderCut(t *testing.T) {
	s := begin(t, "a serving node that doesn't hear the leader of the quorum takes its place, and goes on")
	s.moveWorkload(s.otherReplica())

	leader := s.cluster.Machine("n3")
	s.ledBy(leader)

	cut := s.cut(s.serving, leader)
	s.goesOn(cut, gapPowerCut)
	// Leadership moves on to who hears all, and not from there to who is not heard.
	s.ledBy(s.otherReplica())
	s.must(s.workload.AwaitAcknowledged(s.ctx, time.Now().Add(3*timing.Default().TransferDelay), someOps))
	s.servedBy(s.serving)
	s.neverSaw("authority.lease-lost")

	s.cluster.Switch.Heal(s.serving.Name, leader.Name)
	s.healthy()
	s.ledBy(leader)
	s.nothingLost()
}

func TestPlannedAddressOnTwoNodes(t *testing.T) {
	s := begin(t, "a node that has the floating address as well is named, and clients go on")
	peer := s.otherReplica()

	from := s.serving.Console().Len()
	claimed := s.harm(peer, "ip address add "+lab.FloatingAddress+"/24 dev enp0s1")
	s.must(lab.AwaitEvent(s.ctx, s.serving, from, "address.conflict"))
	s.harm(peer, "ip address del "+lab.FloatingAddress+"/24 dev enp0s1")

	for _, event := range s.told("address.conflict") {
		// The event names a cluster node by its IP address, and any other machine by its MAC address.
		if !regexp.MustCompile(`10\.77\.0\.1[1-3]`).MatchString(event.Message) {
			s.Errorf("%s doesn't know its own peer: %s", event.Node, event.Message)
		}
	}

	s.goesOn(claimed, gapPowerCut)
	s.healthy()
	s.nothingLost()
}

// Its disk may have forgotten what it said it had written, which nobody knows before.
func TestPlannedSwitchoverToAReplicaThatHasReturned(t *testing.T) {
	s := begin(t, "a switchover to a replica that had a power cut waits until it was compared")
	from, to := s.serving, s.otherReplica()
	before := len(s.told(compared))

	s.powerCut(to)
	s.powerOn(to)
	s.healthy()

	if len(s.told(compared)) > before {
		s.Errorf("the replicas were compared before the switchover was asked for: this shows nothing")
	}

	s.must(s.cluster.Switchover(s.ctx, from, to.Name))
	s.servedBy(to)

	found, released := s.told(compared)[before:], s.told("authority.released")
	if len(found) != 1 || len(released) != 1 || found[0].Node != from.Name || released[0].Time.Before(found[0].Time) {
		s.Errorf("%s must compare and then give up: %v, %v", from.Name, found, released)
	}

	s.healthy()
	s.nothingLost()
}

const compared = "replication.compared"

func TestPlannedRestartOfContainerd(t *testing.T) {
	s := begin(t, "a restart of containerd leaves the master that serves alone")
	s.outlives("systemctl restart containerd")

	// What antlerd was told of before is not what it hears of from now on.
	killed := s.harm(s.serving, "kill -KILL $(pidof mfsmaster)")
	s.goesOn(killed, gapKill)

	s.healthy()
	s.nothingLost()
}

func TestPlannedLossOfADisk(t *testing.T) {
	s := begin(t, "a serving node that loses its replica's disk gives up, and takes part again with one after a restart")
	s.losesItsDisk("drbdsetup detach 0 --force")
}

// antlerd finds a primary without a disk, and a master that serves from the peer's.
func TestPlannedLossOfADiskMeanwhile(t *testing.T) {
	s := begin(t, "a serving node that loses its replica's disk while antlerd is restarted gives up as well")
	s.losesItsDisk("kill -STOP $(pidof antlerd); drbdsetup detach 0 --force; kill -KILL $(pidof antlerd)")
}

// losesItsDisk has DRBD let go of the disk on the serving node, as it does after an error.
func (s *scenario) losesItsDisk(how string) {
	lost := s.harm(s.serving, how)
	s.goesOn(lost, gapPowerCut)
	s.servedBy(s.otherReplica())
	s.awaitReplica(s.serving, "I/O errors", func(r replicaStatus) bool { return r.IOErrors > 0 && r.Error != "" })
	s.outdated(s.serving)

	_, _ = s.shutDown(s.serving)
	s.powerOn(s.serving)
	s.healthy()
	s.nothingLost()
}

// replicaStatus is the part of the replica resource that the tests check.
type replicaStatus struct {
	Phase    string `json:"phase"`
	IOErrors int    `json:"ioErrors"`
	Error    string `json:"error"`
}

// awaitReplica waits until the machine's replica resource satisfies the condition, which what describes.
func (s *scenario) awaitReplica(m *lab.Machine, what string, condition func(replicaStatus) bool) {
	s.Helper()
	s.eventually(func() error {
		replicas, err := lab.Resources[replicaStatus](s.ctx, s.cluster, m, "replica")
		if err == nil && !slices.ContainsFunc(replicas, condition) {
			err = fmt.Errorf("the replica on %s does not report %s: %+v", m.Name, what, replicas)
		}

		return err
	})
}

// MooseFS leaves the session of a client that has said goodbye out of what it saves, and
// notes its end later. It doesn't start from that by itself: files.IdleUnknownSessions.
func TestPlannedGoodbye(t *testing.T) {
	s := begin(t, "a master that saved its metadata while a client's session was ending starts from it again")
	s.goesOn(s.harm(s.serving, "kill -KILL $(pidof mfsmaster)"), gapKill)

	serving := s.served()
	gone := s.run(serving, "cat /var/lib/antler/meta/replica/mfs/changelog.*.mfs | grep -c SESDEL")

	for _, m := range s.cluster.Machines {
		if m != s.on {
			s.harm(m, "for p in $(pidof mfsmount); do kill -TERM $p; while [ -d /proc/$p ]; do sleep 0.2; done; done")
		}
	}

	backup := filepath.Join(t.TempDir(), "backup")
	s.says("", "metadata", "backup", backup)

	// Two minutes after its start the master looks for what has ended.
	s.run(serving, "until [ $(cat /var/lib/antler/meta/replica/mfs/changelog.*.mfs | grep -c SESDEL) -gt "+gone+" ]; do sleep 1; done; echo noted")

	s.goesOn(s.harm(serving, "kill -KILL $(pidof mfsmaster)"), gapPowerCut)
	s.saw("metadata.mended")
	s.healthy()
	s.nothingLost()
}

// The status of the node that has it says which disk, and why.
func TestPlannedUsedDisk(t *testing.T) {
	s := begin(t, "a used disk in the place of a replica's is refused, and not a byte of it changes")
	peer := s.otherReplica()
	path := usedDisk(s, 256<<20)
	content := checksum(s, path)

	_, _ = s.shutDown(peer)
	s.must(s.cluster.SwapDisk(peer, "replica", path))
	s.powerOn(peer)

	s.awaitReplica(peer, "a refused device", func(r replicaStatus) bool { return r.Phase == "refused" })
	s.must(s.cluster.AwaitProblem(s.ctx, "REPLICA_FAILED", peer.Name, "ext4"))
	s.servedBy(s.serving)

	_, _ = s.shutDown(peer)
	s.must(s.cluster.SwapDisk(peer, "replica", path))

	if checksum(s, path) != content {
		s.Errorf("the used disk was written to")
	}

	s.powerOn(peer)
	s.healthy()
	s.nothingLost()
}

// usedDisk returns the path of the image of a disk with somebody's file system.
func usedDisk(s *scenario, size int64) string {
	path := filepath.Join(s.cluster.Dir, "used.img")
	s.Cleanup(func() { _ = os.Remove(path) })

	s.must(os.WriteFile(path, nil, 0o600))
	s.must(os.Truncate(path, size))
	s.must(exec.CommandContext(s.ctx, "mkfs.ext4", "-q", "-F", path).Run())

	return path
}

func checksum(s *scenario, path string) string {
	file, err := os.Open(path)
	s.must(err)

	defer file.Close()

	sum := sha256.New()
	_, err = io.Copy(sum, file)
	s.must(err)

	return string(sum.Sum(nil))
}
