//go:build vm

package faults

import (
	"context"
	"crypto/sha256"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
)

// TestFirstBootOnAUsedDisk checks that a used disk blocks the bootstrap and is left unmodified, and that the cluster
// forms once a blank disk replaces it.
func TestFirstBootOnAUsedDisk(t *testing.T) {
	skipWithoutDRBD(t)

	if only := os.Getenv("ONLY"); only != "" && only != "used" {
		t.Skip("ONLY=" + only)
	}

	r, stop := newRun(t, "first-boot-used-disk", 1)
	defer stop()
	defer r.end()

	r.activity = "a first boot with a used disk"

	require.NoError(r, r.report.Begin(root+"reports"))

	ctx, cancel := context.WithTimeout(r.ctx, 3*bootTimeout)
	defer cancel()

	cluster, err := lab.New(ctx, r.options())
	require.NoError(r, err)

	r.cluster = &lab.Booted{Cluster: cluster}
	path, m := filepath.Join(cluster.Dir, "used.img"), cluster.Machines[0]

	require.NoError(r, os.WriteFile(path, nil, 0o600))
	require.NoError(r, os.Truncate(path, replicaSize))
	require.NoError(r, exec.CommandContext(ctx, "mkfs.ext4", "-q", "-F", path).Run())

	before := checksum(t, path)

	require.NoError(r, cluster.SwapDisk(m, "replica", path))
	require.NoError(r, cluster.PowerOn(ctx, cluster.Machines...))
	r.awaitProblem("REPLICA_FAILED", m.Name, "ext4")
	r.expectOutage()

	for _, m := range cluster.Machines {
		cluster.PowerCut(m)
	}

	require.NoError(r, cluster.SwapDisk(m, "replica", path))
	require.Equal(r, before, checksum(t, path), "the used disk was modified")

	r.cluster, err = cluster.Boot(ctx)
	require.NoError(r, err)
	r.addCase("UsedDisk", "a used disk blocks the bootstrap and is left unmodified", nil)
}

func checksum(t *testing.T, path string) [sha256.Size]byte {
	t.Helper()

	content, err := os.ReadFile(path)
	require.NoError(t, err)

	return sha256.Sum256(content)
}
