package main

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"antler/image/moosefs"
)

func TestDebVersion(t *testing.T) {
	date := time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)

	for version, want := range map[string]string{
		"v1.2.3":                  "1.2.3",
		"1.2":                     "1.2",
		"v1.2.3-4-gabcdef0-dirty": "1.2.3+4.gabcdef0.dirty",
		"v1.2.3-rc.1":             "1.2.3~rc.1",
		"v1.2.3-rc1-4-gabcdef0":   "1.2.3~rc1+4.gabcdef0",
		"4610451":                 "0~git20260301120000.4610451",
		"abcdef0-dirty":           "0~git20260301120000.abcdef0.dirty",
	} {
		require.Equal(t, want, debVersion(version, date), version)
	}
}

func TestRunRejectsInvalidInput(t *testing.T) {
	out := filepath.Join(t.TempDir(), "release")

	require.ErrorContains(t, release{out: out, version: "release/1"}.run(t.Context(), "cli"), "cannot be part of a file name")
	require.ErrorContains(t, release{out: out, version: "v1", platforms: "linux/amd64,macos"}.run(t.Context(), "cli"), `unknown platform "macos"`)
	require.ErrorContains(t, release{out: out, version: "v1", build: t.TempDir()}.run(t.Context(), "collect"), "run `make release`")
	require.NoDirExists(t, out)
}

func TestCollectListsOnlyThisVersion(t *testing.T) {
	t.Chdir(t.TempDir())

	for _, name := range append([]string{
		"build/cache/" + moosefs.CachedArchive,
		"build/release-image/antler-v1-arm64.img.xz", "build/release-image/antler.spdx.json",
		"build/release-image-pi5/antler-v1-arm64-pi5.img.xz", "build/release-image-pi5/antler.spdx.json",
		"build/extension/antler-amd64.tar", "build/extension/antler-amd64.content.tar",
		"build/extension/antler-arm64.tar", "build/extension/antler-arm64.content.tar",
		"out/antlerctl_v1_amd64.deb", "out/antlerctl_v1-rc1_amd64.deb", "out/antler.img",
	}, moosefsSources...) {
		require.NoError(t, writeFiles(".", file{name, 0o644, []byte(name)}))
	}

	require.NoError(t, release{out: "out", build: "build", version: "v1"}.run(t.Context(), "collect"))
	require.FileExists(t, "out/antler.img")

	sums, err := os.ReadFile("out/SHA256SUMS")
	require.NoError(t, err)

	var names []string

	for line := range strings.Lines(string(sums)) {
		sum, name, _ := strings.Cut(strings.TrimSpace(line), "  ")
		data, err := os.ReadFile(filepath.Join("out", name))
		require.NoError(t, err)
		require.Equal(t, fmt.Sprintf("%x", sha256.Sum256(data)), sum)

		names = append(names, name)
	}

	require.Equal(t, []string{
		"LICENSE",
		"antler-extension-v1-amd64.content.tar", "antler-extension-v1-amd64.tar",
		"antler-extension-v1-arm64.content.tar", "antler-extension-v1-arm64.tar",
		"antler-moosefs-source-v1.tar.gz",
		"antler-v1-arm64-pi5.img.xz", "antler-v1-arm64-pi5.spdx.json", "antler-v1-arm64.img.xz", "antler-v1-arm64.spdx.json",
		"antlerctl_v1_amd64.deb",
	}, names)
}

func TestMooseFSSourceIsComplete(t *testing.T) {
	t.Chdir("../..")

	r := release{out: t.TempDir(), build: t.TempDir(), version: "v1"}
	require.NoError(t, writeFiles(r.build, file{"cache/" + moosefs.CachedArchive, 0o644, nil}))
	require.NoError(t, r.writeSource())

	out, err := exec.Command("tar", "-C", r.out, "-xf", filepath.Join(r.out, r.sourceName())).CombinedOutput()
	require.NoError(t, err, "%s", out)

	dir := filepath.Join(r.out, r.sourceDir())
	require.FileExists(t, filepath.Join(dir, "build/cache", moosefs.CachedArchive))

	// go list fails if a package or an embedded file is missing.
	out, err = exec.Command("go", "-C", dir, "list", "-deps", "./image/moosefs/mfsbuild").CombinedOutput()
	require.NoError(t, err, "%s", out)
}

func TestWindowsArchiveIsZip(t *testing.T) {
	r := release{out: t.TempDir(), version: "v1"}
	require.NoError(t, r.writeArchive("windows/arm64", []file{{"antlerctl.exe", 0o755, []byte("MZ")}}))

	archive, err := zip.OpenReader(filepath.Join(r.out, "antlerctl-v1-windows-arm64.zip"))
	require.NoError(t, err)

	defer archive.Close()

	data, err := fs.ReadFile(archive, "antlerctl-v1-windows-arm64/antlerctl.exe")
	require.NoError(t, err)
	require.Equal(t, "MZ", string(data))
}

func TestManPageKeepsTextAsText(t *testing.T) {
	page := manPage(&cobra.Command{Use: "x", Short: "Do x", Long: ".first\n'second' --flag\n  C:\\n1 ~/a"}, "v1")

	require.Contains(t, string(page), `.SH DESCRIPTION
.nf
\&.first
\&\(aqsecond\(aq \-\-flag
\&  C:\en1 \(ti/a
.fi
`)
}

func TestShareFilesAreReproducible(t *testing.T) {
	var archives [2][]byte

	for i := range archives {
		files, err := shareFiles("v1")
		require.NoError(t, err)

		archives[i], err = packTarGz(files, time.Unix(1, 0))
		require.NoError(t, err)
	}

	require.True(t, bytes.Equal(archives[0], archives[1]))
}
