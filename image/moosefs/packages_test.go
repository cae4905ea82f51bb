//go:build packages

package moosefs

import (
	"crypto/sha256"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

const testCache = "../../build/cache"

// TestBuildIsReproducible builds again without cached objects or configuration, at another path.
func TestBuildIsReproducible(t *testing.T) {
	first, err := Build(t.Context(), testCache, "arm64")
	require.NoError(t, err)

	// The Debian packages are inputs, and the mirror may have newer ones by now.
	root, err := Stock(t.Context(), testCache, "arm64")
	require.NoError(t, err)
	cache := t.TempDir()
	dir, err := cacheDir(cache)
	require.NoError(t, err)
	require.NoError(t, exec.Command("cp", "-a", filepath.Dir(root), dir).Run())

	second, err := Build(t.Context(), cache, "arm64")
	require.NoError(t, err)
	for _, p := range programs {
		a, err := os.ReadFile(filepath.Join(first, p.path))
		require.NoError(t, err)
		b, err := os.ReadFile(filepath.Join(second, p.path))
		require.NoError(t, err)
		require.Equal(t, sha256.Sum256(a), sha256.Sum256(b), p.path)
	}
}

func TestSanitizersFailUnitTests(t *testing.T) {
	built, err := buildSanitized(t.Context(), testCache, files(map[string]string{
		"src/common/antler_add.c":         "int add(int a, int b) { return a + b; }",
		"src/common/antler_add_test.c":    "#include \"crc.h\"\nint add(int, int); int main(void) { mycrc32_init(); return add(1, -1); }",
		"src/mount/antler_signed_test.c":  "int add(int, int); int main(void) { add(0x7fffffff, 1); }",
		"src/master/antler_memory_test.c": "#include <stdlib.h>\nint main(int n, char **v) { char *p = malloc(n); p[n] = !v; free(p); }",
	}))
	require.NoError(t, err)
	root, err := Stock(t.Context(), testCache, runtime.GOARCH)
	require.NoError(t, err)
	loader, err := Loader(root)
	require.NoError(t, err)

	for name, report := range map[string]string{
		"common/antler_add": "", "mount/antler_signed": "signed integer overflow", "master/antler_memory": "heap-buffer-overflow",
	} {
		out, err := exec.Command(loader[0], append(loader[1:], filepath.Join(built, UnitTestDir, name))...).CombinedOutput()
		require.Equal(t, report == "", err == nil, "%s: %s", name, out)
		require.Contains(t, string(out), report)
	}
}

func TestWarningsFailTheBuild(t *testing.T) {
	_, err := buildSanitized(t.Context(), testCache, files(map[string]string{"src/master/antler_a.c": "void f(int unused) {}"}))
	require.ErrorContains(t, err, "-Werror=unused-parameter")
}
