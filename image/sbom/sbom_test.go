package sbom

import (
	"encoding/json"
	"os"
	"regexp"
	"runtime/debug"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDocumentIsCompleteAndReproducible(t *testing.T) {
	info := &debug.BuildInfo{GoVersion: "go1.26.0", Deps: []*debug.Module{
		{Path: "github.com/spf13/cobra", Version: "v1.10.2"},
		{Path: "example.org/old", Version: "v1.0.0", Replace: &debug.Module{Path: "example.org/new", Version: "v1.0.1+incompatible"}},
	}}
	text := func() []byte {
		doc := New("demo", "v1", "arm64", time.Unix(0, 0))
		doc.AddDebian(Debian{Name: "libstdc++6", Version: "14.2.0-19", Suite: "trixie", Arch: "arm64", SHA256: "abc"})
		doc.AddDebian(Debian{Name: "dash", Version: "0.5.12-12", Suite: "trixie"})
		doc.AddPrebuilt(Prebuilt{Name: "k3s", Version: "v1.33.1+k3s1", License: "Apache-2.0", SHA256: "def"})
		doc.addProgram("antlerd", "v1", info)
		doc.addProgram("antlerctl", "v1", info)
		out, err := doc.Encode()
		require.NoError(t, err)
		return out
	}
	require.Equal(t, text(), text())

	var doc document
	require.NoError(t, json.Unmarshal(text(), &doc))
	ids, purls := map[string]bool{doc.SPDXID: true}, map[string]bool{}
	for _, p := range doc.Packages {
		require.Regexp(t, regexp.MustCompile(`^SPDXRef-[a-zA-Z0-9.-]+$`), p.SPDXID)
		require.False(t, ids[p.SPDXID], "duplicate ID %s", p.SPDXID)
		ids[p.SPDXID] = true
		for _, ref := range p.ExternalRefs {
			purls[ref.Locator] = true
		}
	}
	for _, r := range doc.Relationships {
		require.True(t, ids[r.Element] && ids[r.Related], "%v refers to an unknown ID", r)
	}
	require.Len(t, doc.Packages, 1+2+1+2+3, "the subject, two Debian packages, k3s, two programs and three deduplicated modules")
	for _, purl := range []string{
		"pkg:golang/github.com/spf13/cobra@v1.10.2", "pkg:golang/example.org/new@v1.0.1%2Bincompatible", "pkg:golang/stdlib@1.26.0",
		"pkg:deb/debian/libstdc%2B%2B6@14.2.0-19?arch=arm64&distro=trixie", "pkg:deb/debian/dash@0.5.12-12?distro=trixie",
	} {
		require.True(t, purls[purl], purl)
	}
	require.Regexp(t, `^urn:uuid:[0-9a-f-]{36}$`, doc.DocumentNamespace)
}

func TestAddProgramReadsBuildInfo(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	doc := New("demo", "v1", "arm64", time.Unix(0, 0))
	require.NoError(t, doc.AddProgram(self, "v1"))
	out, err := doc.Encode()
	require.NoError(t, err)
	require.Contains(t, string(out), "pkg:golang/stdlib@")
	require.ErrorContains(t, doc.AddProgram("sbom.go", "v1"), "read the build information of sbom.go")
}

func TestAddPatchedNamesItsSource(t *testing.T) {
	doc := New("demo", "v1", "arm64", time.Unix(0, 0))
	doc.AddPatched(Patched{Name: "ours", Version: "v1", License: "GPL-2.0-only", Source: Debian{Name: "theirs", Version: "1-1", Suite: "trixie"}})
	require.Equal(t, "GPL-2.0-only", doc.Packages[1].LicenseDeclared)
	require.Equal(t, "pkg:deb/debian/theirs@1-1?arch=source&distro=trixie", doc.Packages[2].ExternalRefs[0].Locator)
	require.Contains(t, doc.Relationships, relationship{doc.Packages[1].SPDXID, "GENERATED_FROM", doc.Packages[2].SPDXID})
}

func TestNameEscaping(t *testing.T) {
	require.Equal(t, "libstdc%2B%2B6", purlEscape("libstdc++6"))
	require.Equal(t, "1%3A1.3~rc1", purlEscape("1:1.3~rc1"))
	require.NotEqual(t, spdxID("deb", "a+b"), spdxID("deb", "a_b"))
}
