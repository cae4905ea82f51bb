package replication

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
)

// hanging is a Runner whose commands hang in the kernel until it is closed.
type hanging chan struct{}

func (h hanging) Run(context.Context, ...string) (string, error) {
	<-h

	return "", nil
}

func (hanging) Follow(context.Context, func(string), ...string) error { return nil }

func TestTheKernelEndsAFreezeThatHoldsUpOurCommands(t *testing.T) {
	for name, before := range map[string]func(DRBD){
		"one that we run":             func(d DRBD) { _ = d.setRate(context.Background(), resyncRate) },
		"one of an antlerd before us": func(DRBD) {},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				runner := make(hanging)
				drbd := DRBD{Runner: runner, Module: moduleOf(resources.DRBD84)}

				go before(drbd)

				synctest.Wait()

				asked := 0
				outdate := func(context.Context) error {
					asked++

					return nil
				}

				left, err := drbd.goOn(t.Context(), outdate)
				require.NoError(t, err)
				require.True(t, left)

				// From now on commands end, and tell nothing of a resource.
				close(runner)

				left, err = drbd.goOn(t.Context(), outdate)
				require.NoError(t, err, "the yes is on its way: nobody else may end the freeze")
				require.True(t, left)
				require.Equal(t, 2, asked, "a yes without the quorum's word")

				require.NoError(t, drbd.afterYes(t.Context(), func() (bool, error) { return false, nil }))

				_, err = drbd.goOn(t.Context(), outdate)
				require.ErrorContains(t, err, "doesn't tell", "it was not looked at again")
			})
		})
	}
}

// What is listed must leave no doubt: a yes lets writes go on without the peer.
func TestAFreezeIsOnlyEndedForWantOfThePeer(t *testing.T) {
	for name, c := range map[string]struct {
		change  func([]string)
		frozen  bool
		problem string
	}{
		"the peer is lost":            {func([]string) {}, true, ""},
		"the peer is back":            {func(lines []string) { copy(lines, running(resources.RolePrimary)) }, false, errPeerWasBack.Error()},
		"somebody else ended it":      {func(lines []string) { lines[0] = strings.Replace(lines[0], "fencing", "no", 1) }, false, ""},
		"the kernel is at it":         {func(lines []string) { lines[3] = strings.Replace(lines[3], "DUnknown", "Outdated", 1) }, false, ""},
		"the own disk is lost":        {func(lines []string) { lines[2] = strings.Replace(lines[2], "UpToDate", "Diskless", 1) }, false, "Diskless"},
		"it is frozen for more":       {func(lines []string) { lines[0] = strings.Replace(lines[0], "fencing", "no-data,fencing", 1) }, false, "no-data"},
		"the kernel tells too little": {func(lines []string) { clear(lines) }, false, "doesn't tell"},
	} {
		t.Run(name, func(t *testing.T) {
			runner := newFakeDRBD(t)
			runner.frozen = frozenPrimary()
			c.change(runner.frozen)

			frozen, err := DRBD{Runner: runner}.isFrozen(t.Context())
			assert.Equal(t, c.frozen, frozen)

			if c.problem == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.problem)
			}
		})
	}
}
