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

// `make test-planned` runs the tests named TestPlanned*: planned operations, and faults that are rare or slow to test.
// ONLY= selects them by name, and the names key a report that is merged across runs, so do not rename them.

const gapShutdown = gapPowerCut

func TestPlannedRestartOfAntlerd(t *testing.T) {
	s := begin(t, "a restart of antlerd does not restart the active master")
	s.checkMasterSurvives("systemctl restart antlerd")

	s.awaitHealthy()
	s.checkNoLoss()
}

// checkMasterSurvives runs the command on the active node, and checks that the same mfsmaster process keeps serving.
func (s *scenario) checkMasterSurvives(command string) {
	s.Helper()

	master := s.run(s.active, lab.MasterPIDs)

	s.awaitService(s.inject(s.active, command), gapSwitchover)
	s.expectActive(s.active)

	if after := s.run(s.active, lab.MasterPIDs); after != master {
		s.Errorf("the process ID of mfsmaster changed from %s to %s", master, after)
	}
}

func TestPlannedShutdownOfTheServingNode(t *testing.T) {
	s := begin(t, "an active node that shuts down gracefully hands over first")

	asked, off := s.shutDown(s.active)
	s.awaitSuccessor()
	s.awaitService(asked, gapShutdown)
	s.checkDemotedBefore(s.active, off)
	s.checkNoLeftoverProcesses(s.active)

	s.powerOn(s.active)
	s.awaitHealthy()
	s.checkNoLoss()
}

// mfsmaster ignores errors when it writes its changelog, and would keep acknowledging operations.
func TestPlannedErrorOfTheReplicasFileSystem(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "a file system error on the replica stops the master before anything is lost, and the standby takes over")
	other := s.otherReplica()

	failed := s.inject(s.active, "echo lab > /sys/fs/ext4/drbd0/trigger_fs_error")
	s.awaitService(failed, gapPowerCut)
	s.expectActive(other)
	s.checkKilledAfter("EXT4-fs error (device drbd0)")

	s.awaitHealthy()
	s.checkNoLoss()
}

// checkKilledAfter checks that the master was killed within a second after the kernel logged the message. Both appear
// on the same console.
func (s *scenario) checkKilledAfter(kernel string) {
	s.Helper()

	var found time.Time

	for _, line := range s.active.Console().Lines(s.marks[s.active.Name]) {
		if found.IsZero() && strings.Contains(line.Text, kernel) {
			found = line.At
		}

		// Several causes share this event kind; only the message names the file system.
		event, ok := lab.ParseEvent(line.Text)
		if !ok || event.Kind != "metadata.master-killed" || !strings.Contains(event.Message, "file system") || found.IsZero() {
			continue
		}

		took := line.At.Sub(found)
		s.result.Figures["killed_after_ms"] = took.Milliseconds()

		if took > time.Second {
			s.Errorf("the kernel logged the error at %s, but mfsmaster was not killed until %s", found, line.At)
		}

		return
	}

	s.Errorf("mfsmaster was not killed after the kernel logged %q", kernel)
}

func TestPlannedShutdownOfAll(t *testing.T) {
	s := begin(t, "all nodes shut down at the same time, power off, and restart without data loss")
	s.stopWorkload()

	for _, m := range s.cluster.Machines {
		s.requestShutdown(m)
	}

	for _, m := range s.cluster.Machines {
		s.awaitOff(m)
	}

	s.powerOn(s.cluster.Machines...)
	s.awaitHealthy()
	s.checkNoLoss()
}

// The missing node determines which replica can become active, and what state that decision is based on.
func TestPlannedColdStarts(t *testing.T) {
	s := begin(t, "after a power cut of all nodes, any two resume service, and the third rejoins")
	s.stopWorkload()

	for _, missing := range s.cluster.Machines {
		s.cluster.Logf("cutting power to all nodes; %s stays off", missing.Name)

		var others []*lab.Machine

		for _, m := range s.cluster.Machines {
			s.powerCut(m)

			if m != missing {
				others = append(others, m)
			}
		}

		s.powerOn(others...)
		s.awaitActive()
		s.powerOn(missing)
		s.awaitHealthy()
	}

	s.checkNoLoss()
}

// The replica's own disk does not record that it missed writes. Only the quorum does.
func TestPlannedReturnOfAnOutdatedReplica(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "a replica that lacks acknowledged writes does not become active, even as the only one available")
	peer := s.otherReplica()

	cut := s.powerCut(peer)
	s.awaitService(cut, gapPowerCut)
	s.expectOutdated(peer)

	s.powerCut(s.active)
	s.powerOn(peer)
	s.expectOutage(20 * time.Second)
	s.must(s.cluster.AwaitStatus(s.ctx, "an outdated replica that does not serve", func(status *antlerv1.ClusterStatus) bool {
		node := lab.NodeStatus(status, peer.Name)

		return node.GetAlive() && node.GetReplica() != nil && !node.GetReplica().GetUpToDate() && lab.HasProblem(status, "NOT_SERVING", lab.AnyNode)
	}))

	back := time.Now()
	s.powerOn(s.active)
	s.awaitRecovery(back)
	s.awaitHealthy()
	s.checkNoLoss()
}

// The cut prevents lease renewal, while the third node can still reach both.
func TestPlannedLinkToTheLeaderCut(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "an active node that cannot reach the Raft leader becomes the leader and keeps serving")
	s.moveWorkload(s.otherReplica())

	leader := s.third
	s.awaitLeader(leader)

	cut := s.cut(s.active, leader)
	s.awaitService(cut, gapPowerCut)
	// Leadership moves to the node that reaches all others, and must not move from there to the partitioned node.
	s.awaitLeader(s.otherReplica())
	s.must(s.workload.AwaitAcknowledged(s.ctx, time.Now().Add(3*timing.Default().TransferDelay), minOps))
	s.expectActive(s.active)
	s.expectLeaseKept()

	s.cluster.Switch.Heal(s.active.Name, leader.Name)
	s.awaitHealthy()
	s.awaitLeader(leader)
	s.checkNoLoss()
}

func TestPlannedAddressOnTwoNodes(t *testing.T) {
	s := begin(t, "a second node with the floating address is reported by name, and clients are still served")
	peer := s.otherReplica()

	from := s.active.Console().Len()
	claimed := s.inject(peer, "ip address add "+lab.FloatingAddress+"/24 dev "+peer.Interface())
	s.must(lab.AwaitEvent(s.ctx, s.active, from, "address.conflict"))
	s.inject(peer, "ip address del "+lab.FloatingAddress+"/24 dev "+peer.Interface())

	for _, event := range s.events("address.conflict") {
		// The event names a cluster node by its IP address, and any other machine by its MAC address.
		if !regexp.MustCompile(`10\.77\.0\.1[1-3]`).MatchString(event.Message) {
			s.Errorf("%s did not identify its peer by IP address: %s", event.Node, event.Message)
		}
	}

	s.awaitService(claimed, gapPowerCut)
	s.awaitHealthy()
	s.checkNoLoss()
}

// The replica's disk may have lost writes that it acknowledged. Only an online verify detects that.
func TestPlannedSwitchoverToAReplicaThatHasReturned(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "a switchover to a replica that lost power waits for the online verify")
	from, to := s.active, s.otherReplica()
	before := len(s.events(verifyPassed))

	s.powerCut(to)
	s.powerOn(to)
	s.awaitHealthy()

	if len(s.events(verifyPassed)) > before {
		s.Errorf("the online verify finished before the switchover was requested, so the test is inconclusive")
	}

	s.must(s.cluster.Switchover(s.ctx, from, to.Name))
	s.expectActive(to)

	found, released := s.events(verifyPassed)[before:], s.events("authority.released")
	if len(found) != 1 || len(released) != 1 || found[0].Node != from.Name || released[0].Time.Before(found[0].Time) {
		s.Errorf("%s must finish the online verify and then step down: %v, %v", from.Name, found, released)
	}

	s.awaitHealthy()
	s.checkNoLoss()
}

const verifyPassed = "replication.compared"

func TestPlannedRestartOfContainerd(t *testing.T) {
	s := begin(t, "a restart of containerd does not restart the active master")
	s.checkMasterSurvives("systemctl restart containerd")

	// The restart ended antlerd's subscriptions to containerd. It must still detect that the master exits.
	killed := s.inject(s.active, lab.SignalMaster("KILL"))
	s.awaitService(killed, gapKill)

	s.awaitHealthy()
	s.checkNoLoss()
}

func TestPlannedLossOfADisk(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "an active node that loses its replica disk steps down, and rejoins with the disk after a reboot")
	s.testDiskLoss("drbdsetup detach 0 --force")
}

// The restarted antlerd finds a diskless primary, and a master that serves from the peer's disk.
func TestPlannedLossOfADiskMeanwhile(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "an active node that loses its replica disk while antlerd restarts also steps down")
	s.testDiskLoss("kill -STOP $(pidof antlerd); drbdsetup detach 0 --force; kill -KILL $(pidof antlerd)")
}

// testDiskLoss runs a command that detaches the active node's disk, as DRBD does after an I/O error, and checks the
// failover and the recovery.
func (s *scenario) testDiskLoss(command string) {
	lost := s.inject(s.active, command)
	s.awaitService(lost, gapPowerCut)
	s.expectActive(s.otherReplica())
	s.awaitReplica(s.active, "I/O errors", func(r replicaStatus) bool { return r.IOErrors > 0 && r.Error != "" })
	s.expectOutdated(s.active)

	_, _ = s.shutDown(s.active)
	s.powerOn(s.active)
	s.awaitHealthy()
	s.checkNoLoss()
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

// MooseFS omits a session that its client has closed from the metadata dump, and logs the session's removal later.
// The stock mfsmaster cannot start from these files: see image/moosefs/patches/11-closed-sessions.patch.
func TestPlannedGoodbye(t *testing.T) {
	s := begin(t, "a master that dumped its metadata while a client session was closing can restart from that dump")
	s.awaitService(s.inject(s.active, lab.SignalMaster("KILL")), gapKill)

	serving := s.awaitActive()
	deletions := s.run(serving, "cat /var/lib/antler/meta/replica/mfs/changelog.*.mfs | grep -c SESDEL")

	for _, m := range s.cluster.Machines {
		if m != s.clientNode {
			s.inject(m, "for p in $(pidof mfsmount); do kill -TERM $p; while [ -d /proc/$p ]; do sleep 0.2; done; done")
		}
	}

	backup := filepath.Join(t.TempDir(), "backup")
	s.expectOutput("", "metadata", "backup", backup)

	// The master first removes closed sessions two minutes after it starts.
	s.run(serving, "until [ $(cat /var/lib/antler/meta/replica/mfs/changelog.*.mfs | grep -c SESDEL) -gt "+deletions+" ]; do sleep 1; done; echo noted")

	s.awaitService(s.inject(serving, lab.SignalMaster("KILL")), gapPowerCut)
	s.awaitHealthy()
	s.checkNoLoss()
}

// The status of the affected node names the disk and the reason.
func TestPlannedUsedDisk(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "a used disk that replaces a replica disk is refused and left unmodified")
	peer := s.otherReplica()
	path := usedDisk(s, 256<<20)
	content := checksum(s, path)

	_, _ = s.shutDown(peer)
	s.must(s.cluster.SwapDisk(peer, "replica", path))
	s.powerOn(peer)

	s.awaitReplica(peer, "a refused device", func(r replicaStatus) bool { return r.Phase == "refused" })
	s.must(s.cluster.AwaitProblem(s.ctx, "REPLICA_FAILED", peer.Name, "ext4"))
	s.expectActive(s.active)

	_, _ = s.shutDown(peer)
	s.must(s.cluster.SwapDisk(peer, "replica", path))

	if checksum(s, path) != content {
		s.Errorf("the used disk was modified")
	}

	s.powerOn(peer)
	s.awaitHealthy()
	s.checkNoLoss()
}

// usedDisk creates a disk image with a foreign file system, and returns its path.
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
