package drbd

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
)

func TestVersion(t *testing.T) {
	for content, want := range map[string]resources.DRBDVersion{
		"version: 8.4.11 (api:1/proto:86-101)\nsrcversion: 1\n":          resources.DRBD84,
		"version: 9.2.14 (api:2/proto:118-122)\nGIT-hash: 1\n":           resources.DRBD9,
		"version: 9.3.3 (api:2/proto:118-124)\nTransports (api:21): tcp": resources.DRBD9,
		"": resources.DRBD84,
	} {
		assert.Equal(t, want, parseVersion([]byte(content)), content)
	}

	path := filepath.Join(t.TempDir(), "drbd")
	module := NewModule(path)
	assert.Equal(t, resources.DRBD84, module.Version(), "the module is not loaded yet")
	require.NoError(t, os.WriteFile(path, []byte("version: 9.2.14 (api:2)\n"), 0o600))
	assert.Equal(t, resources.DRBD9, module.Version())
	require.NoError(t, os.Remove(path))
	assert.Equal(t, resources.DRBD9, module.Version(), "the version is cached")
}
