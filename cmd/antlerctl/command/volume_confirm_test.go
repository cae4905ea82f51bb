package command

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
)

func TestOnlyYesConfirmsVolumeLoss(t *testing.T) {
	for typed, want := range map[string]bool{"yes\n": true, `"yes"`: true, "y\n": false, "\n": false, "": false} {
		a := &app{Environment: Environment{Err: io.Discard, Terminal: strings.NewReader(typed)}, output: formatTable}

		got, err := a.confirmVolumeLoss(t.Context(), &antlerv1.PurgeTrashResponse{}, "all", false)
		require.Equal(t, want, got, typed)
		require.Equal(t, want, err == nil, typed)
	}
}

func TestVolumeCommandsRejectVagueInput(t *testing.T) {
	for _, line := range []string{
		"modify db", "modify db --inodes 0", "clone db", "trash purge", "trash purge db --all", "trash purge db --until=", "trash purge db --id=", "trash restore db",
	} {
		code, _, errs := run(t, t.Context(), "", strings.Fields("-c "+t.TempDir()+"/absent.yaml volume "+line)...)
		require.Equal(t, exitUsage, code, "%s: %s", line, errs)
	}
}
