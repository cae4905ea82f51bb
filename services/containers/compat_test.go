package containers

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A restarted antlerd adopts running containers by their namespace, IDs and labels.
func TestReleasedContainerLabelsAreUnchanged(t *testing.T) {
	require.Equal(t, "antler", Namespace)
	require.Equal(t, "antler/name", labelName)
	require.Equal(t, "antler/digest", labelDigest)
	require.Equal(t, "antler/generation", labelGeneration)
	require.Equal(t, "antler/shared", labelShared)
	require.Equal(t, []string{"mfsmaster", "mfsmaster.b"}, slots("mfsmaster"))
}

// A restarted antlerd finds the files and the cgroup of an adopted container by path.
func TestReleasedContainerPathsAreUnchanged(t *testing.T) {
	paths := DefaultPaths("/run/antler")
	require.Equal(t, "/run/antler/log/mfsmaster.log", paths.log("mfsmaster"))
	require.Equal(t, "/run/antler/containers/mfsmaster.b/etc", paths.etc("mfsmaster.b"))
	require.Equal(t, "/run/antler/containers/mfsmaster.b/etc/start", paths.pipe("mfsmaster.b"))
	require.Equal(t, "/sys/fs/cgroup/antler/mfsmaster.b", paths.cgroup("mfsmaster.b"))
}
