package authority

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
)

// activeHolder returns the healthy holder of epoch 3, whose peer is outdated and disconnected.
func activeHolder() holderInputs {
	return holderInputs{
		authority: resources.AuthorityStatusSpec{
			Self: "n1", IsHolder: true, LeaseValid: true, Epoch: 3, Formatted: true, Replicas: []string{"n1", "n2"}, UpToDate: []string{"n1"},
		},
		replica: resources.ReplicaStatusSpec{
			Phase: resources.ReplicaPhaseUp, Role: resources.RolePrimary, Epoch: 3, Disk: "UpToDate", Peer: "n2",
		},
		master: resources.MasterStatusSpec{
			Phase: resources.MasterPhaseServing, Epoch: 3, Mounted: true, Answering: true, MetaVersion: 100, MetadataID: 7,
		},
		address: true, recorded: 100, recordedAt: time.Unix(1000, 0),
		interval: 15 * time.Second, now: time.Unix(1001, 0),
	}
}

func TestNextHolderAction(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*holderInputs)
		want   holderAction
	}{
		"nothing to do": {func(*holderInputs) {}, holderIdle},
		"the peer has resynced": {func(s *holderInputs) {
			s.replica.Connection, s.replica.PeerDisk = "Connected", "UpToDate"
		}, holderMarkUpToDate},
		"the replica has moved, and DRBD is still connected to the old peer": {func(s *holderInputs) {
			s.replica.Connection, s.replica.PeerDisk = "Connected", "UpToDate"
			s.authority.Replicas = []string{"n1", "n3"}
		}, holderIdle},
		"the peer is still resyncing": {func(s *holderInputs) {
			s.replica.Connection, s.replica.PeerDisk = "Connected", "Inconsistent"
		}, holderIdle},
		"the peer is already recorded as up to date": {func(s *holderInputs) {
			s.replica.Connection, s.replica.PeerDisk = "Connected", "UpToDate"
			s.authority.UpToDate = []string{"n1", "n2"}
		}, holderIdle},
		"the first file system is created": {func(s *holderInputs) {
			s.authority.Formatted, s.master.Formatted, s.master.Phase = false, true, resources.MasterPhaseFormatting
		}, holderRecordFormatted},
		"the first file system of an older epoch": {func(s *holderInputs) {
			s.authority.Formatted, s.master.Formatted, s.master.Epoch = false, true, 2
		}, holderIdle},
		"a version is due": {func(s *holderInputs) {
			s.master.MetaVersion, s.now = 101, time.Unix(1015, 0)
		}, holderRecordVersion},
		"a version is not due yet": {func(s *holderInputs) { s.master.MetaVersion = 101 }, holderIdle},
		"no versions are recorded in lossy mode": {func(s *holderInputs) {
			s.master.MetaVersion, s.now, s.lossy = 101, time.Unix(1015, 0), true
		}, holderIdle},
		"switchover, the master is still stopping": {func(s *holderInputs) {
			s.authority.Target, s.address = "n2", false
		}, holderIdle},
		"switchover, the master has exited but the address is still held": {func(s *holderInputs) {
			s.authority.Target, s.master.Phase = "n2", resources.MasterPhaseUnmounting
		}, holderIdle},
		"switchover, the file system is still mounted": {func(s *holderInputs) {
			s.authority.Target, s.address, s.master.Phase = "n2", false, resources.MasterPhaseUnmounting
		}, holderReleaseForSwitchover},
		"switchover, antlerd has just started": {func(s *holderInputs) {
			s.authority.Target, s.address, s.master = "n2", false, resources.MasterStatusSpec{Phase: resources.MasterPhaseStopped}
		}, holderIdle},
		"disk failed before antlerd started, replica demoted": {func(s *holderInputs) {
			s.authority.UpToDate, s.replica.IOErrors, s.replica.Error, s.address = []string{"n1", "n2"}, 1, "replace it", false
			s.master, s.replica.Role = resources.MasterStatusSpec{Phase: resources.MasterPhaseStopped}, resources.RoleSecondary
		}, holderReleaseAfterFailure},
		"DRBD resource missing, antlerd has just started": {func(s *holderInputs) {
			s.replica = resources.ReplicaStatusSpec{Phase: resources.ReplicaPhaseMissing, FailedEpoch: 3, Error: "connect the disk"}
			s.master, s.address = resources.MasterStatusSpec{Phase: resources.MasterPhaseStopped}, false
		}, holderReleaseAfterFailure},
		"replica state not known yet": {func(s *holderInputs) {
			s.replica = resources.ReplicaStatusSpec{FailedEpoch: 3}
			s.master, s.address = resources.MasterStatusSpec{Phase: resources.MasterPhaseStopped}, false
		}, holderIdle},
		"promotion failed without an error message": {func(s *holderInputs) {
			s.replica.FailedEpoch, s.master.Phase = 3, resources.MasterPhaseStopped
		}, holderReleaseAfterFailure},
		"disk failed, antlerd has just started": {func(s *holderInputs) {
			s.authority.UpToDate, s.replica.IOErrors, s.address = []string{"n1", "n2"}, 1, false
			s.master = resources.MasterStatusSpec{Phase: resources.MasterPhaseStopped}
		}, holderIdle},
		"switchover, fully demoted": {func(s *holderInputs) {
			s.authority.Target, s.address, s.master.Mounted, s.master.Phase = "n2", false, false, resources.MasterPhaseStopped
			s.replica.Role = resources.RoleSecondary
		}, holderReleaseForSwitchover},
		"shutdown, the replica is still primary": {func(s *holderInputs) {
			s.authority.Leaving, s.address, s.master.Phase = true, false, resources.MasterPhaseUnmounting
		}, holderIdle},
		"shutdown, fully demoted": {func(s *holderInputs) {
			s.authority.Leaving, s.address, s.master.Mounted = true, false, false
			s.replica.Role = resources.RoleSecondary
		}, holderReleaseForSwitchover},
		"shutdown, the master is still stopping": {func(s *holderInputs) {
			s.authority.Leaving, s.address = true, false
		}, holderIdle},
		"switchover to this node": {func(s *holderInputs) { s.authority.Target = "n1" }, holderIdle},
		"the master failed": {func(s *holderInputs) {
			s.master.Phase, s.master.Answering, s.master.Error = resources.MasterPhaseFailed, false, "no room"
		}, holderReleaseAfterFailure},
		"the master failed in an older epoch": {func(s *holderInputs) {
			s.master.Phase, s.master.Epoch, s.master.Error = resources.MasterPhaseFailed, 2, "no room"
		}, holderIdle},
		"the disk failed and the master still runs": {func(s *holderInputs) {
			s.replica.IOErrors, s.authority.UpToDate = 1, []string{"n1", "n2"}
		}, holderIdle},
		"the disk failed and the master is stopped": {func(s *holderInputs) {
			s.replica.IOErrors, s.authority.UpToDate = 1, []string{"n1", "n2"}
			s.master.Phase = resources.MasterPhaseStopped
		}, holderReleaseAfterFailure},
		"the only up-to-date disk failed": {func(s *holderInputs) {
			s.replica.IOErrors, s.master.Phase = 1, resources.MasterPhaseStopped
		}, holderReleaseAfterFailure},
		"another node holds the epoch": {func(s *holderInputs) {
			s.authority.IsHolder, s.master.Phase = false, resources.MasterPhaseFailed
		}, holderIdle},
		"antlerd has just started": {func(s *holderInputs) {
			s.authority.Starting, s.master.Phase = true, resources.MasterPhaseFailed
		}, holderIdle},
	} {
		t.Run(name, func(t *testing.T) {
			s := activeHolder()
			test.change(&s)
			require.Equal(t, test.want, nextHolderAction(s))
		})
	}
}
