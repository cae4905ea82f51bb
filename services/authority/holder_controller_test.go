package authority

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

// versionRecorder collects the recorded versions.
type versionRecorder struct {
	HolderCommands

	recorded []uint64
}

// RecordVersion implements HolderCommands.
func (v *versionRecorder) RecordVersion(_ context.Context, metaVersion, _ uint64) error {
	v.recorded = append(v.recorded, metaVersion)

	return nil
}

func TestOnlyChangesAreRecorded(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*holderInputs)
		changed bool
		err     error
		want    []uint64
	}{
		"a client changed the metadata": {func(*holderInputs) {}, true, nil, []uint64{103}},
		"idle increments only":          {func(*holderInputs) {}, false, nil, nil},
		"the check fails":               {func(*holderInputs) {}, false, errors.New("no changelog"), []uint64{103}},
		"the replica is frozen":         {func(s *holderInputs) { s.replica.Suspended = "fencing" }, false, nil, []uint64{103}},
		"no version recorded yet":       {func(s *holderInputs) { s.recorded = 0 }, false, nil, []uint64{103}},
	} {
		t.Run(name, func(t *testing.T) {
			s := activeHolder()
			s.master.MetaVersion = 103
			c.change(&s)

			recorder := &versionRecorder{}
			asked := func(since uint64) (bool, error) {
				require.EqualValues(t, 100, since)

				return c.changed, c.err
			}

			require.NoError(t, (&HolderController{Authority: recorder, ChangedSince: asked}).perform(t.Context(), holderRecordVersion, s))
			require.Equal(t, c.want, recorder.recorded)
		})
	}
}
