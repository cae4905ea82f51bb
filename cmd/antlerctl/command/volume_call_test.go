package command

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
)

func TestOnlyYesConfirmsVolumeLoss(t *testing.T) {
	for typed, want := range map[string]bool{"yes\n": true, "y\n": false, "\n": false, "": false} {
		a := &app{Environment: Environment{Err: io.Discard, Terminal: strings.NewReader(typed)}, output: formatTable}

		got, err := a.confirmVolumeLoss(t.Context(), &antlerv1.PurgeTrashResponse{}, "all", false)
		require.Equal(t, want, got, typed)
		require.Equal(t, want, err == nil, typed)
	}
}

func TestRemovalAcrossFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The last answer repeats forever.
		result := func(answers ...codes.Code) codes.Code {
			calls := 0

			return status.Code((&app{}).removeAcrossFailover(t.Context(), func(context.Context) error {
				calls++

				return status.Error(answers[min(calls, len(answers))-1], "")
			}))
		}

		require.Equal(t, codes.NotFound, result(codes.NotFound))
		require.Equal(t, codes.OK, result(codes.Unavailable, codes.Unavailable, codes.NotFound))
		require.Equal(t, codes.Unavailable, result(codes.Unavailable))
	})
}

func TestVolumeCommandsRejectVagueInput(t *testing.T) {
	for _, line := range []string{
		"modify db", "modify db --inodes 0", "clone db", "trash purge", "trash purge db --all", "trash purge db --until=", "trash purge db --id=", "trash restore db",
	} {
		code, _, errs := run(t, t.Context(), "", strings.Fields("-c "+t.TempDir()+"/absent.yaml volume "+line)...)
		require.Equal(t, exitUsage, code, "%s: %s", line, errs)
	}
}
