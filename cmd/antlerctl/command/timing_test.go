package command

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	antlerv1 "antler/api/antler/v1"
)

func (*fakeNode) SetTiming(_ context.Context, request *antlerv1.SetTimingRequest) (*antlerv1.SetTimingResponse, error) {
	return &antlerv1.SetTimingResponse{Profile: request.GetProfile()}, nil
}

func TestTiming(t *testing.T) {
	status := healthy()
	status.Timing = &antlerv1.Timing{
		Profile: "fast", Lease: durationpb.New(600 * time.Millisecond), GrantWait: durationpb.New(time.Second), Profiles: []string{"fast", "slow"},
	}
	path := clusterWith(t, &fakeNode{status: status})

	code, out, errs := run(t, t.Context(), "", "-c", path, "timing")
	require.Equal(t, exitOK, code, errs)
	require.Equal(t, "profile     fast\nlease       600ms\ngrant wait  1s\navailable   fast, slow\n", out)

	code, out, errs = run(t, t.Context(), "", "-c", path, "timing", "-o", "json")
	require.Equal(t, exitOK, code, errs)
	require.JSONEq(t, `{"profile": "fast", "lease": "0.600s", "grant_wait": "1s", "profiles": ["fast", "slow"]}`, out)

	code, out, errs = run(t, t.Context(), "", "-c", path, "timing", "set", "slow")
	require.Equal(t, exitOK, code, errs)
	require.Equal(t, "the timing profile is slow\n", out)

	for _, argv := range [][]string{{"timing", "slow"}, {"timing", "set"}} {
		code, _, errs = run(t, t.Context(), "", append(argv, "-c", path)...)
		require.Equal(t, exitUsage, code, errs)
	}
}

func TestTimingOfOlderNode(t *testing.T) {
	code, _, errs := run(t, t.Context(), "", "-c", cluster(t), "timing")
	require.Equal(t, exitFailed, code)
	require.Contains(t, errs, "too old to have timing profiles")
}
