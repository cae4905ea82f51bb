package address

import (
	"context"
	"net/netip"
	"testing"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/rtestutils"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/config"
	"antler/api/resources"
)

func TestDecide(t *testing.T) {
	const epoch = 7

	holder := resources.AuthorityStatusSpec{Epoch: epoch, IsHolder: true, LeaseValid: true}
	noLease := resources.AuthorityStatusSpec{Epoch: epoch, IsHolder: true}
	noHolder := resources.AuthorityStatusSpec{Epoch: epoch}
	starting := resources.AuthorityStatusSpec{Starting: true}

	master := func(phase resources.MasterPhase, epoch uint64, answering bool) *resources.MasterStatusSpec {
		return &resources.MasterStatusSpec{Phase: phase, Epoch: epoch, Answering: answering}
	}
	serving := master(resources.MasterPhaseServing, epoch, true)
	held := &resources.AddressSpecSpec{Hold: true, Epoch: epoch}
	heldBefore := &resources.AddressSpecSpec{Hold: true, Epoch: epoch - 1}
	free := &resources.AddressSpecSpec{Epoch: epoch}

	for _, c := range []struct {
		name   string
		record resources.AuthorityStatusSpec
		master *resources.MasterStatusSpec
		before *resources.AddressSpecSpec
		want   action
	}{
		{"lease valid and master answering", holder, serving, free, hold},
		{"already held", holder, serving, held, hold},
		{"adopted after a restart of antlerd", holder, serving, nil, hold},
		{"lease lost", noLease, serving, held, release},
		{"another node is the holder", noHolder, serving, held, release},
		{"master from an earlier epoch", holder, master(resources.MasterPhaseServing, epoch-1, true), heldBefore, release},
		{"new epoch on the same node", holder, serving, heldBefore, hold},
		{"master has not answered yet", holder, master(resources.MasterPhaseServing, epoch, false), free, release},
		{"missed probe", holder, master(resources.MasterPhaseServing, epoch, false), held, hold},
		{"missed probe, address held in an earlier epoch", holder, master(resources.MasterPhaseServing, epoch, false), heldBefore, release},
		{"restarted in place", holder, master(resources.MasterPhaseRestarting, epoch, false), held, hold},
		{"restarted before its first answer", holder, master(resources.MasterPhaseRestarting, epoch, false), free, release},
		{"restarted in place without a lease", noLease, master(resources.MasterPhaseRestarting, epoch, false), held, release},
		{"saving after a pause", holder, master(resources.MasterPhaseSaving, epoch, true), free, hold},
		{"saving without a lease", noLease, master(resources.MasterPhaseSaving, epoch, true), held, release},
		{"stopping", holder, master(resources.MasterPhaseStopping, epoch, true), held, release},
		{"unmounting", holder, master(resources.MasterPhaseUnmounting, epoch, false), held, release},
		{"failed", holder, master(resources.MasterPhaseFailed, epoch, true), held, release},
		{"stopped", holder, master(resources.MasterPhaseStopped, epoch, false), nil, release},
		{"mounting", holder, master(resources.MasterPhaseMounting, epoch, false), free, release},
		{"starting is not a restart in place", holder, master(resources.MasterPhaseStarting, epoch, false), held, release},
		{"antlerd restart: lease unknown", starting, serving, nil, undecided},
		{"antlerd restart: master status unknown", holder, nil, nil, undecided},
		{"antlerd restart: master being probed", holder, master(resources.MasterPhaseStarting, epoch, false), nil, undecided},
		{"antlerd restart: running master not discovered yet", holder, master(resources.MasterPhaseStopped, 0, false), nil, undecided},
		{"antlerd restart: another node is the holder", noHolder, nil, nil, release},
		{"master status removed", holder, nil, held, release},
	} {
		t.Run(c.name, func(t *testing.T) {
			assert.Equal(t, c.want, decide(c.record, c.master, c.before))
		})
	}
}

// startControllers runs controllers on an in-memory state until the test ends.
func startControllers(t *testing.T, controllers ...controller.Controller) (context.Context, state.State) {
	t.Helper()

	st := state.WrapCore(namespaced.NewState(inmem.Build))

	rt, err := runtime.NewRuntime(st, zaptest.NewLogger(t))
	require.NoError(t, err)

	for _, c := range controllers {
		require.NoError(t, rt.RegisterController(c))
	}

	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)

	go func() { done <- rt.Run(ctx) }()

	t.Cleanup(func() {
		cancel()
		assert.NoError(t, <-done)
	})

	return ctx, st
}

func update[R resource.Resource](ctx context.Context, t *testing.T, st state.State, res R, change func(R)) {
	t.Helper()

	_, err := st.UpdateWithConflicts(ctx, res.Metadata(), func(r resource.Resource) error {
		change(r.(R))

		return nil
	})
	require.NoError(t, err)
}

func TestSpecControllerFollowsLeaseAndMaster(t *testing.T) {
	ctx, st := startControllers(t, &SpecController{})

	cfg := &config.Config{}
	cfg.Cluster.Floating = []netip.Prefix{netip.MustParsePrefix("10.77.0.100/24")}
	cfg.Cluster.Nodes, cfg.Node.Name = []config.Member{{Name: "n1", Roles: []config.Role{config.RoleMetadata}}}, "n1"

	record := resources.NewAuthorityStatus()
	record.TypedSpec().Starting = true

	master := resources.NewMasterStatus()
	master.TypedSpec().Phase, master.TypedSpec().Epoch, master.TypedSpec().Answering = resources.MasterPhaseServing, 3, true

	require.NoError(t, st.Create(ctx, resources.NewNodeConfig(cfg)))
	require.NoError(t, st.Create(ctx, record))
	require.NoError(t, st.Create(ctx, master))

	update(ctx, t, st, record, func(r *resources.AuthorityStatus) {
		*r.TypedSpec() = resources.AuthorityStatusSpec{Epoch: 3, IsHolder: true, LeaseValid: true}
	})
	rtestutils.AssertResource(ctx, t, st, resources.AddressSpecID, func(r *resources.AddressSpec, a *assert.Assertions) {
		a.True(r.TypedSpec().Hold)
		a.EqualValues(3, r.TypedSpec().Epoch)
		a.Equal([]string{"10.77.0.100/24"}, r.TypedSpec().Addresses)
	})

	update(ctx, t, st, record, func(r *resources.AuthorityStatus) { r.TypedSpec().LeaseValid = false })
	rtestutils.AssertResource(ctx, t, st, resources.AddressSpecID, func(r *resources.AddressSpec, a *assert.Assertions) {
		a.False(r.TypedSpec().Hold)
		a.True(r.TypedSpec().Candidate)
		a.Equal([]string{"10.77.0.100/24"}, r.TypedSpec().Addresses, "the controller needs the addresses in order to remove them")
	})
}
