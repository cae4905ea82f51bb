package metadata_test

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/api/resources"
	"antler/services/metadata"
	"antler/services/mfs/files"
)

func TestRebuild(t *testing.T) {
	for name, tc := range map[string]struct {
		reached uint64
		want    string
	}{
		"success":       {50, ""},
		"lower version": {40, "mfsmaster reached version 40"},
		"load fails":    {0, "mfsmaster cannot load the copy: sessions: ok; hole in change files; restore failed"},
	} {
		t.Run(name, func(t *testing.T) {
			st, stage := state.WrapCore(namespaced.NewState(inmem.Build)), t.TempDir()
			require.NoError(t, os.WriteFile(filepath.Join(stage, "changelog.1.mfs"), []byte("49: 1|A()\n"), 0o600))

			rebuilder := &metadata.Rebuilder{
				State: st, Config: &config.Config{}, Stage: stage, Timeout: time.Minute, Now: time.Now,
				Chown: func(string) error { return nil },
			}

			go runOnce(t, st, func() {
				if tc.reached > 0 {
					writeMetadata(t, filepath.Join(stage, "metadata.mfs"), tc.reached)
				}
			})

			err := rebuilder.Rebuild(t.Context(), files.Stored{Version: 50, ID: 7})
			if tc.want == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, tc.want)
			}

			_, err = st.Get(t.Context(), resources.NewContainerSpec("mfsmaster-restore").Metadata())
			require.True(t, state.IsNotFoundError(err), "the container spec is removed")
		})
	}
}

// runOnce simulates the containers service: it runs program for the first container spec, and reports the exit.
func runOnce(t *testing.T, st state.State, program func()) {
	created, err := st.WatchFor(t.Context(), resources.NewContainerSpec("mfsmaster-restore").Metadata(), state.WithEventTypes(state.Created))
	if err != nil {
		return
	}

	log := filepath.Join(t.TempDir(), "log")
	if os.WriteFile(log, []byte("loading\nsessions: ok\nhole in change files\n\nrestore failed\n"), 0o600) != nil {
		return
	}

	program()

	spec, _ := created.(*resources.ContainerSpec)
	status := resources.NewContainerStatus("mfsmaster-restore")
	*status.TypedSpec() = resources.ContainerStatusSpec{Generation: spec.TypedSpec().Generation, LogPath: log}

	if err = st.Create(t.Context(), status); err != nil {
		t.Errorf("report the container's exit: %v", err)
	}
}

func writeMetadata(t *testing.T, path string, version uint64) {
	content := binary.BigEndian.AppendUint64([]byte("MFSM 2.0"), version)
	content = append(binary.BigEndian.AppendUint64(content, 7), "content[MFS EOF MARKER]"...)

	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Errorf("write metadata: %v", err)
	}
}
