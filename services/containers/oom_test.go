package containers

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/resources"
)

// protectingRuntime records the requested scores, and fails as a host without CAP_SYS_RESOURCE does.
type protectingRuntime struct {
	*fakeRuntime

	scores []int
}

func (r *protectingRuntime) LowerOOMScore(_ string, score int) error {
	r.scores = append(r.scores, score)

	return os.ErrPermission
}

func TestTasksAreProtectedOnceWithoutRestart(t *testing.T) {
	for _, tc := range []struct {
		spec resources.ContainerSpecSpec
		want []int
	}{
		{resources.ContainerSpecSpec{OOMScoreAdj: -500, Fuse: true}, []int{-1000}},
		{resources.ContainerSpecSpec{OOMScoreAdj: -800}, []int{-998}},
		{resources.ContainerSpecSpec{}, nil},
	} {
		for _, adopted := range []bool{false, true} {
			spec := tc.spec
			spec.Args, spec.RestartOnChange = []string{"a"}, true

			runtime := &protectingRuntime{fakeRuntime: newFakeRuntime()}
			if adopted {
				runtime.run("a", spec)
			}

			sv := newSupervisor("a", runtime, "/log", zaptest.NewLogger(t), func() {})
			require.NoError(t, sv.ensureKnown(t.Context()))

			for range 2 {
				require.NoError(t, sv.reconcile(t.Context(), &spec))
				sv.protect(&spec)
			}

			got, _ := sv.report()
			require.Equal(t, tc.want, runtime.scores)
			require.True(t, got.Running)
			require.Equal(t, adopted, got.Adopted)
			require.Empty(t, got.Error)
		}
	}
}

func TestOOMScoreIsNeverRaised(t *testing.T) {
	for before, want := range map[string]string{"-500\n": "-998", "-1000\n": "-1000\n"} {
		path := filepath.Join(t.TempDir(), "oom_score_adj")
		require.NoError(t, os.WriteFile(path, []byte(before), 0o600))
		require.NoError(t, lowerOOMScore(path, daemonOOMScore))

		after, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, want, string(after))
	}
}
