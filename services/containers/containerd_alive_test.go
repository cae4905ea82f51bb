package containers

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// A killed container is dead even while its successor is being created in the other slot.
func TestAliveIgnoresSpareUnderConstruction(t *testing.T) {
	groups := t.TempDir()
	c := &Containerd{paths: Paths{CgroupFS: groups}}

	for id, events := range map[string]string{"master": "populated 0\n", "master.b": "populated 1\n"} {
		require.NoError(t, os.Mkdir(filepath.Join(groups, id), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(groups, id, "cgroup.events"), []byte(events), 0o600))
	}

	alive, err := c.Alive("master")
	require.NoError(t, err)
	require.True(t, alive, "an earlier antlerd may have left a process in either slot")

	c.live.put("master", instance{id: "master"})

	alive, err = c.Alive("master")
	require.NoError(t, err)
	require.False(t, alive)
}
