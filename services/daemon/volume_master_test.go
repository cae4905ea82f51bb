package daemon

import (
	"testing"

	"github.com/stretchr/testify/require"

	"antler/services/mfs/protocol"
)

func TestAbsentExportClientStillMountsVolume(t *testing.T) {
	const root = "/volumes/db/data"

	connected := protocol.Session{Connected: true}
	clients := func(s protocol.SessionRoot) []string { return clientsOf([]protocol.SessionRoot{s}, "/volumes/db") }

	require.Len(t, clients(protocol.SessionRoot{Session: connected, Root: root}), 1)
	require.Len(t, clients(protocol.SessionRoot{Root: root, Export: 7}), 1)
	require.Empty(t, clients(protocol.SessionRoot{Root: root}), "a node's mfsmount has died")
	require.Empty(t, clients(protocol.SessionRoot{Session: connected, Root: "/volumes/db2/data"}))
}
