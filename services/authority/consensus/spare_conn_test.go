package consensus

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIdleConnIsUsableAfterTake(t *testing.T) {
	ours, theirs := net.Pipe()
	defer theirs.Close()

	ready := newIdleConn(ours)
	require.True(t, ready.take())

	go func() { _, _ = theirs.Write([]byte{7}) }()

	got := make([]byte, 1)
	_, err := ready.Read(got)
	require.NoError(t, err)
	require.Equal(t, []byte{7}, got)
	require.NoError(t, ready.Close())
}

func TestIdleConnDetectsClose(t *testing.T) {
	ours, theirs := net.Pipe()
	ready := newIdleConn(ours)

	require.NoError(t, theirs.Close())
	<-ready.readDone
	require.False(t, ready.take())
}
