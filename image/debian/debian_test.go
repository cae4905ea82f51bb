package debian

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSuiteSources(t *testing.T) {
	const mirror, security = "http://mirror.example/debian/", "http://mirror.example/debian-security/"
	for name, c := range map[string]struct {
		targets string
		want    []string
	}{
		"Debian host of another release": {
			mirror + " bookworm-updates Debian Debian\n" + mirror + " bookworm Debian Debian\n" +
				security + " bookworm-security Debian Debian-Security\n" +
				"http://mirror.example/debian/ bookworm-backports Debian Debian Backports\n" +
				"http://tools.example/apt tools Tools Tools\n",
			[]string{"deb " + mirror + " trixie main contrib", "deb " + mirror + " trixie-updates main contrib",
				"deb " + security + " trixie-security main contrib"},
		},
		"no security archive known": {
			mirror + " bookworm Debian Debian\n",
			[]string{"deb " + mirror + " trixie main contrib", "deb " + mirror + " trixie-updates main contrib"},
		},
		"Ubuntu uses the mmdebstrap default": {"http://ubuntu.example/ noble Ubuntu Ubuntu\n", nil},
		"no package lists":                   {"", nil},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, c.want, suiteSources(c.targets, "trixie", "main contrib")) })
	}
}

func TestSidHasNoUpdateSources(t *testing.T) {
	targets := "http://mirror.example/debian/ bookworm Debian Debian\nhttp://mirror.example/security/ bookworm-security Debian Debian-Security\n"
	require.Equal(t, []string{"deb http://mirror.example/debian/ sid main"}, suiteSources(targets, "sid", "main"))
}

func TestBackportsUseSameMirror(t *testing.T) {
	const security = "deb http://mirror.example/debian-security/ trixie-security main"
	sources := []string{"deb http://mirror.example/debian/ trixie main", security}
	require.Equal(t, append(sources, "deb http://mirror.example/debian/ trixie-backports main"), Backports(sources, "trixie", "main"))

	sources = Backports(nil, "trixie", "main")
	require.Len(t, sources, 4)
	require.Regexp(t, "^deb .* http://deb.debian.org/debian trixie-backports main$", sources[3])
}

func TestManifestOf(t *testing.T) {
	got, err := manifestOf("lock\npartial\niproute2_6.15.0-1_arm64.deb\nfuse3_1%3a3.17-1+b1_arm64.deb\n")
	require.NoError(t, err)
	require.Equal(t, "iproute2 6.15.0-1\nfuse3 1:3.17-1+b1\n", got)

	_, err = manifestOf("lock\npartial\n")
	require.Error(t, err)
}

func TestCheckHost(t *testing.T) {
	require.NoError(t, CheckHost(0, []string{"cp", "sh"}))
	require.ErrorContains(t, CheckHost(1000, nil), "run this as root")
	require.EqualError(t, CheckHost(0, []string{"cp", "antler-no-such-program"}), "antler-no-such-program is not installed: run scripts/install-packages")
}

func TestCacheDirIsAtomic(t *testing.T) {
	dir, filled := filepath.Join(t.TempDir(), "tree-1"), 0
	fill := func(end error) func(string) error {
		return func(dir string) error {
			filled++

			return errors.Join(os.WriteFile(filepath.Join(dir, "file"), nil, 0o644), os.Mkdir(filepath.Join(dir, "root"), 0o755), end)
		}
	}

	require.Error(t, CacheDir(dir, fill(errors.New("network is unreachable"))))
	require.NoDirExists(t, dir)

	// The failed attempt's files do not block a retry, and an existing directory is reused.
	require.NoError(t, CacheDir(dir, fill(nil)))
	require.NoError(t, CacheDir(dir, fill(nil)))
	require.FileExists(t, filepath.Join(dir, "file"))
	require.NoDirExists(t, dir+".new")
	require.Equal(t, 2, filled)
}
