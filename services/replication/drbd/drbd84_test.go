package drbd

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
)

// hangingRunner is a Runner whose commands block until it is closed.
type hangingRunner chan struct{}

func (h hangingRunner) Run(context.Context, ...string) (string, error) {
	<-h

	return "", nil
}

func (hangingRunner) Follow(context.Context, func(string), ...string) error { return nil }

func TestResumeIsDeferredWhileCommandHangs(t *testing.T) {
	for name, setup := range map[string]func(Driver){
		"command of this antlerd":       func(d Driver) { _ = d.setRate(context.Background(), resyncRate) },
		"command of a previous antlerd": func(Driver) {},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				runner := make(hangingRunner)
				driver := Driver{Runner: runner, Module: moduleOf(resources.DRBD84)}

				go setup(driver)

				synctest.Wait()

				asked := 0
				outdate := func(context.Context) error {
					asked++

					return nil
				}

				deferred, err := driver.FencePeerAndResume(t.Context(), outdate)
				require.NoError(t, err)
				require.True(t, deferred)

				// From now on commands return, and list no resource.
				close(runner)

				deferred, err = driver.FencePeerAndResume(t.Context(), outdate)
				require.NoError(t, err, "the handler's exit code is pending, so antlerd must not resume I/O")
				require.True(t, deferred)
				require.Equal(t, 2, asked, "the handler must not succeed without the quorum's commit")

				require.NoError(t, driver.ReclaimDeferredResume(t.Context(), func() (bool, error) { return false, nil }))

				_, err = driver.FencePeerAndResume(t.Context(), outdate)
				require.ErrorContains(t, err, "reports no state", "the state was not queried again")
			})
		})
	}
}

func TestSlowQueryDoesNotDeferResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runner := make(hangingRunner)
		driver := Driver{Runner: runner, Module: moduleOf(resources.DRBD84)}

		time.AfterFunc(8*time.Second, func() { close(runner) })

		deferred, err := driver.FencePeerAndResume(t.Context(), func(context.Context) error { return nil })
		require.ErrorContains(t, err, "reports no state", "the query's result was not used")
		require.False(t, deferred)
	})
}

// The listed state must be unambiguous, because the handler's success lets writes continue without the peer.
func TestSuspendedForFencing(t *testing.T) {
	for name, c := range map[string]struct {
		change    func([]string)
		suspended bool
		problem   string
	}{
		"peer lost":                        {func([]string) {}, true, ""},
		"peer reconnected":                 {func(lines []string) { copy(lines, healthyPair(resources.RolePrimary)) }, false, ErrPeerReconnected.Error()},
		"already resumed":                  {func(lines []string) { lines[0] = strings.Replace(lines[0], "fencing", "no", 1) }, false, ""},
		"kernel is resuming":               {func(lines []string) { lines[3] = strings.Replace(lines[3], "DUnknown", "Outdated", 1) }, false, ""},
		"local disk lost":                  {func(lines []string) { lines[2] = strings.Replace(lines[2], "UpToDate", "Diskless", 1) }, false, "Diskless"},
		"suspended for another reason too": {func(lines []string) { lines[0] = strings.Replace(lines[0], "fencing", "no-data,fencing", 1) }, false, "no-data"},
		"empty listing":                    {func(lines []string) { clear(lines) }, false, "reports no state"},
	} {
		t.Run(name, func(t *testing.T) {
			lines := suspendedPrimary()
			c.change(lines)

			runner := &stubRunner{output: strings.Join(append(lines, "exists -"), "\n")}

			suspended, err := Driver{Runner: runner}.suspendedForFencing(t.Context())
			assert.Equal(t, c.suspended, suspended)

			if c.problem == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.problem)
			}
		})
	}
}
