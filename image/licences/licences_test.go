package licences

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestCollectFindsLinkedModules(t *testing.T) {
	// A test binary records no modules.
	program := filepath.Join(t.TempDir(), "init")
	out, err := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-o", program, "antler/image/init").CombinedOutput()
	require.NoError(t, err, "%s", out)

	text, err := Collect(t.Context(), "go", program)
	require.NoError(t, err)
	require.Regexp(t, `\ngolang.org/x/sys@v[\d.]+/LICENSE\n`, string(text))
	require.Contains(t, string(text), "\ngo/LICENSE\n")
	require.Contains(t, string(text), "The Go Authors")
}

func TestCollectGroupsTextsAndRefusesGaps(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, fstest.MapFS{
		"src/vendor/golang.org/x/crypto/LICENSE": {Data: []byte("shared text")},
		"a.org/!big@v1.0.0/LICENCE.md":           {Data: []byte("shared text\n")},
		"a.org/!big@v1.0.0/fork/NOTICE":          {Data: []byte("notice text")},
		"a.org/!big@v1.0.0/license.go":           {Data: []byte("unwanted")},
		"a.org/!big@v1.0.0/testdata/LICENSE":     {Data: []byte("unwanted")},
		"a.org/bare@v1.0.0/README":               {},
	}))

	big := &debug.Module{Path: "a.org/Big", Version: "v1.0.0"}

	text, err := collect(dir, dir, []*debug.Module{big, {Path: "a.org/replaced", Replace: big}})
	require.NoError(t, err)
	require.Contains(t, string(text), "=\na.org/Big@v1.0.0/LICENCE.md\ngo/LICENSE\n=")
	require.Equal(t, 1, strings.Count(string(text), "shared text"))
	require.Contains(t, string(text), "notice text")
	require.NotContains(t, string(text), "unwanted")
	require.NotContains(t, string(text), filepath.Base(filepath.Dir(dir)))

	for path, want := range map[string]string{"a.org/bare": "has no licence file", "a.org/absent": "go mod download"} {
		_, err = collect(dir, dir, []*debug.Module{{Path: path, Version: "v1.0.0"}})
		require.ErrorContains(t, err, want)
	}
}

// The image's root is packed before its init is built, so the texts of the other programs must cover init.
func TestInitLinksNoOtherModule(t *testing.T) {
	modules := func(pattern string) []string {
		cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", pattern)
		cmd.Env = append(os.Environ(), "GOOS=linux", "GOARCH=arm64")

		out, err := cmd.Output()
		require.NoError(t, err)
		require.NotEmpty(t, out)

		return strings.Fields(string(out))
	}

	require.Subset(t, modules("antler/cmd/..."), modules("antler/image/init"))
}
