package metadata_test

import (
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/rtestutils"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/metadata"
)

func TestFirstBootFormatsAndWaitsForQuorum(t *testing.T) {
	m := &fakeNode{version: 1}
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 1, Device: "/dev/drbd0", Format: true})

	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.True(s.Formatted) })
	rtestutils.AssertNoResource[*resources.ContainerSpec](m.ctx, t, m.state, metadata.Container)

	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 1, Device: "/dev/drbd0"})
	m.runContainer(t, 1)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.True(t, m.called("format"))
}

func TestRestoreFormatsBlankReplica(t *testing.T) {
	m := &fakeNode{version: 40}
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 9, Device: "/dev/drbd0", Format: true, MinMetaVersion: 40, MetadataID: 7})

	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.True(s.Formatted) })
	rtestutils.AssertNoResource[*resources.ContainerSpec](m.ctx, t, m.state, metadata.Container)

	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 9, Device: "/dev/drbd0", MinMetaVersion: 40, MetadataID: 7})
	m.runContainer(t, 1)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.Equal(t, []string{"format", "mount", "install 40"}, m.only("format", "mount", "install 40"))
}

// Only one node has the staged copy. Another node that is granted an epoch before the copy is installed must step
// down.
func TestRestoreFailsWithoutStagedCopy(t *testing.T) {
	m := &fakeNode{filesystem: true, noCopy: true}
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 9, Device: "/dev/drbd0", Format: true, MinMetaVersion: 40, MetadataID: 7})

	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Equal("no staged copy", s.Error)
		a.False(s.Formatted)
	})
}

func TestFormatRequiresConsent(t *testing.T) {
	m := &fakeNode{}
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "has no file system")
	})
	require.False(t, m.called("format"))
}

func TestOlderMetadataIsNotStarted(t *testing.T) {
	m := formattedNode()
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", MinMetaVersion: 51, MetadataID: 7})

	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "would destroy newer data")
	})
	rtestutils.AssertNoResource[*resources.ContainerSpec](m.ctx, t, m.state, metadata.Container)
}

func TestMasterThatLoadedOlderMetadataIsKilled(t *testing.T) {
	m := formattedNode()
	m.version = 40
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", MinMetaVersion: 50, MetadataID: 7})
	m.runContainer(t, 1)

	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.False(s.Answering)
	})
	require.True(t, m.called("kill"))
}

// On a busy machine, discovering the container takes long.
func TestRunningMasterIsAdoptedAfterSlowDiscovery(t *testing.T) {
	m := formattedNode()
	m.mounted, m.afterRestart = true, true
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Device: "/dev/drbd0", Epoch: 3, MinMetaVersion: 50, MetadataID: 7})
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(uint64(3), s.Epoch) })
	m.set(func() { m.ahead = time.Hour })

	found := resources.NewContainerStatus(metadata.Container)
	found.TypedSpec().Unknown = true
	require.NoError(t, m.state.Create(m.ctx, found))

	_, err := m.state.UpdateWithConflicts(m.ctx, resources.NewInventory().Metadata(), func(r resource.Resource) error {
		r.(*resources.Inventory).TypedSpec().Complete = true

		return nil
	})
	require.NoError(t, err)

	// A reconcile pass in this state starts nothing.
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Device: "/dev/drbd0", Epoch: 4, MinMetaVersion: 50, MetadataID: 7})
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(uint64(4), s.Epoch) })

	_, err = m.state.UpdateWithConflicts(m.ctx, found.Metadata(), func(r resource.Resource) error {
		*r.(*resources.ContainerStatus).TypedSpec() = resources.ContainerStatusSpec{
			Running: true, PID: 100, Adopted: true, Generation: 7, Digest: "d",
		}

		return nil
	})
	require.NoError(t, err)

	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Zero(s.Restarts)
	})
	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.Equal(uint64(7), r.TypedSpec().Generation)
	})
}

// At boot, containerd starts later than DRBD.
func TestStartSkipsInventoryAfterFreshMount(t *testing.T) {
	m := formattedNode()
	m.afterRestart = true
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Device: "/dev/drbd0", Epoch: 3, MinMetaVersion: 50, MetadataID: 7})
	m.runContainer(t, 1)
	require.True(t, m.called("mount"))
}

func TestClockIsCheckedAgainstMetadataBeforeStart(t *testing.T) {
	m := formattedNode()
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	m.awaitStartRequest(t, 1)

	const observed = "observed the last metadata change: 1000"

	require.Equal(t, []string{observed, "drop requests"}, m.only(observed, "drop requests"))
}
