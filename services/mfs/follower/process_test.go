package follower

import (
	"bufio"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// recordedProcess returns a Process at version 5, and a function that closes it and returns what it has sent. The tests
// with a real mfsmaster are in image/moosefs/suite.
func recordedProcess() (*Process, func() string) {
	near, far := net.Pipe()
	sent := make(chan []byte)

	go func() {
		all, _ := io.ReadAll(far)
		sent <- all
	}()

	p := &Process{conn: near, replies: bufio.NewReader(near), next: 5}

	return p, func() string {
		p.Close()

		return string(<-sent)
	}
}

func TestApplySendsEachChangeOnce(t *testing.T) {
	p, sent := recordedProcess()

	for _, lines := range []string{changes(1, 3, 0), changes(2, 7, 0), "", changes(7, 7, 0), changes(6, 9, 0)} {
		require.NoError(t, p.Apply([]byte(lines)))
	}

	next, last, err := p.position()
	require.NoError(t, err)
	require.EqualValues(t, 10, next)
	require.Equal(t, changes(9, 9, 0), string(last))
	require.Equal(t, changes(5, 9, 0), sent())
}

func TestApplyFailsForGood(t *testing.T) {
	for name, lines := range map[string]string{
		"gap before":   changes(6, 7, 0),
		"gap within":   changes(5, 5, 0) + changes(7, 7, 0),
		"out of order": changes(5, 6, 0) + changes(5, 5, 0),
		"no version":   "promote 5\n",
		"no newline":   "5: 1|IDLE()",
	} {
		t.Run(name, func(t *testing.T) {
			p, sent := recordedProcess()
			require.ErrorIs(t, p.Apply([]byte(lines)), ErrGap)
			require.ErrorIs(t, p.Apply([]byte(changes(5, 9, 0))), ErrGap)
			require.ErrorIs(t, p.Promote(5), ErrGap)
			require.Empty(t, sent())
		})
	}
}
