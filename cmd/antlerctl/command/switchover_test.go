package command

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	antlerv1 "antler/api/antler/v1"
)

// fakeStream returns a Recv function that yields messages and then err.
func fakeStream[T any](err error, messages ...T) func() (T, error) {
	return func() (T, error) {
		if len(messages) == 0 {
			var none T

			return none, err
		}

		next := messages[0]
		messages = messages[1:]

		return next, nil
	}
}

func testApp() *app {
	return &app{Environment: Environment{Out: &bytes.Buffer{}, Err: &bytes.Buffer{}, Now: time.Now}, output: formatTable}
}

func TestSwitchoverTimeoutReportsWhetherStarted(t *testing.T) {
	timeout := status.Error(codes.DeadlineExceeded, "context deadline exceeded")
	step := &antlerv1.Progress{Event: event(1), Elapsed: durationpb.New(time.Second)}

	started, err := testApp().followProgress(fakeStream(timeout, step))
	require.True(t, started)
	require.Equal(t, "antlerctl: timed out waiting for the switchover, which continues in the background\n"+
		"  -> follow it with `antlerctl events -f`; `antlerctl status` shows the active node\n"+
		"  -> increase --timeout to wait longer", newFailure(nil, explainTimeout(err, "the switchover", started)).text())

	// The quorum has not accepted the switchover, for example because there is no leader.
	started, err = testApp().followProgress(fakeStream[*antlerv1.Progress](timeout))
	require.False(t, started)

	failed := newFailure(nil, explainTimeout(err, "the switchover", started))
	require.Equal(t, "timed out before the switchover reported progress: it may not have started", failed.Message)
	require.Equal(t, "NOT_BEGUN_YET", failed.Reason)
}

func TestWaitingSwitchoverHasNotStarted(t *testing.T) {
	app := testApp()

	started, err := app.followProgress(fakeStream(errors.New("gone"), &antlerv1.Progress{Waiting: "online verify is pending"}))
	require.EqualError(t, err, "gone")
	require.False(t, started)
	require.Equal(t, "  0.00 s  waiting: online verify is pending\n", app.Out.(*bytes.Buffer).String())
}

func TestExplainTimeoutKeepsOtherErrors(t *testing.T) {
	lost := status.Error(codes.Unavailable, "gone")
	require.Equal(t, lost, explainTimeout(lost, "the switchover", true))

	own := errors.New("the disk is full")
	require.Equal(t, own, explainTimeout(own, "the switchover", true))

	explained, err := status.New(codes.DeadlineExceeded, "n1 holds epoch 5").WithDetails(&errdetails.ErrorInfo{Reason: "NOT_YET", Domain: "antler"})
	require.NoError(t, err)
	require.Equal(t, explained.Err(), explainTimeout(explained.Err(), "the switchover", true))
}

func TestRestoreStartsWithFirstProgress(t *testing.T) {
	timeout := status.Error(codes.DeadlineExceeded, "context deadline exceeded")

	// The source is still being copied, and the copy is canceled with the call.
	started, err := testApp().followRestore(fakeStream[*antlerv1.RestoreResponse](timeout))
	require.Equal(t, timeout, err)
	require.False(t, started)

	started, err = testApp().followRestore(fakeStream(timeout, &antlerv1.RestoreResponse{Progress: &antlerv1.Progress{Event: event(1)}}))
	require.Equal(t, timeout, err)
	require.True(t, started)
}
