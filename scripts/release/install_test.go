//go:build packages

package main

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// These tests are `make test-install`. Each installs antlerctl into a temporary directory as docs/install/antlerctl.md
// describes, and generates a configuration with it. The clone and the source archive hold HEAD, without local changes.

const checkout = "../.."

const clusterFile = `name: home
floating: [192.168.1.10/24]
nodes:
  - name: n1
    address: 192.168.1.11
    roles: [metadata, chunkserver]
    replica: {device: /dev/disk/by-id/usb-A-part1}
    chunks: [{device: /dev/disk/by-id/usb-A-part2}]
  - name: n2
    address: 192.168.1.12
    roles: [metadata, chunkserver]
    replica: {device: /dev/disk/by-id/usb-B-part1}
    chunks: [{device: /dev/disk/by-id/usb-B-part2}]
  - name: n3
    address: 192.168.1.13
    roles: [witness]
`

// execute runs a command in dir and returns its output. The command inherits neither the calling make's variables nor
// the host's GOFLAGS, which may turn off Go's commit stamp. -trimpath lets all copies of the tree share the build cache.
func execute(t *testing.T, dir string, argv ...string) string {
	t.Helper()

	cmd := exec.CommandContext(t.Context(), "env", append([]string{
		"-u", "MAKEFLAGS", "-u", "VERSION", "-u", "SUDO_USER", "-u", "DESTDIR", "-u", "PREFIX", "GOFLAGS=-trimpath",
	}, argv...)...)
	cmd.Dir = dir

	output, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s\n%s", strings.Join(argv, " "), output)

	return strings.TrimSpace(string(output))
}

// requireWorks checks the version and commit of an installed antlerctl, and generates a configuration with it.
func requireWorks(t *testing.T, antlerctl, version string) {
	t.Helper()

	dir, commit := t.TempDir(), execute(t, checkout, "git", "rev-parse", "HEAD")

	require.Contains(t, execute(t, dir, antlerctl, "--version"), "antlerctl version "+version+" (commit "+commit)
	require.JSONEq(t, `{"version": "`+version+`"}`, execute(t, dir, antlerctl, "version", "-o", "json"))

	require.NoError(t, os.WriteFile(filepath.Join(dir, "cluster.yaml"), []byte(clusterFile), 0o644))
	execute(t, dir, antlerctl, "gen", "config", "cluster.yaml", "-o", "home")

	for _, name := range []string{"n1", "n2", "n3", "admin", "ca"} {
		content, err := os.ReadFile(filepath.Join(dir, "home", name+".yaml"))
		require.NoError(t, err)
		require.Contains(t, string(content), "BEGIN CERTIFICATE", name)
	}
}

// requireShare checks the completions and man pages below share.
func requireShare(t *testing.T, share, zshDir, manSuffix string) {
	t.Helper()

	require.Contains(t, execute(t, share, "bash", "-c", ". bash-completion/completions/antlerctl && complete -p antlerctl"), "__start_antlerctl")
	require.FileExists(t, filepath.Join(share, "zsh", zshDir, "_antlerctl"))
	require.FileExists(t, filepath.Join(share, "fish/vendor_completions.d/antlerctl.fish"))
	require.Contains(t, execute(t, share, "gzip", "-dcf", "man/man1/antlerctl-gen-config.1"+manSuffix), ".TH ANTLERCTL-GEN-CONFIG 1")
}

func TestInstallFromRelease(t *testing.T) {
	build := t.TempDir()
	out := filepath.Join(build, "release")

	execute(t, checkout, "make", "release-cli", "BUILD="+build, "VERSION=v1.2.3-rc1", "PLATFORMS=linux/"+runtime.GOARCH)
	require.Equal(t, 3, strings.Count(execute(t, out, "sha256sum", "-c", "SHA256SUMS"), ": OK"))

	t.Run("Package", func(t *testing.T) {
		root := t.TempDir()
		require.NoError(t, writeFiles(root, file{"var/lib/dpkg/status", 0o644, nil}))

		// The dpkg configuration of container images excludes man pages.
		dpkg := []string{
			"PATH=" + os.Getenv("PATH") + ":/usr/sbin:/sbin",
			"dpkg", "--root=" + root, "--log=" + filepath.Join(root, "dpkg.log"), "--force-not-root", "--path-include=*",
		}

		execute(t, out, append(dpkg, "--install", "antlerctl_v1.2.3-rc1_"+runtime.GOARCH+".deb")...)
		require.Contains(t, execute(t, out, append(dpkg, "--status", "antlerctl")...), "Version: 1.2.3~rc1\n")

		requireWorks(t, filepath.Join(root, "usr/bin/antlerctl"), "v1.2.3-rc1")
		requireShare(t, filepath.Join(root, "usr/share"), "vendor-completions", ".gz")
		requireLicences(t, filepath.Join(root, "usr/bin/antlerctl"), filepath.Join(root, "usr/share/doc/antlerctl/copyright"))

		execute(t, out, append(dpkg, "--purge", "antlerctl")...)
		require.NoDirExists(t, filepath.Join(root, "usr"))
	})

	t.Run("Archive", func(t *testing.T) {
		dir, name := t.TempDir(), "antlerctl-v1.2.3-rc1-linux-"+runtime.GOARCH

		execute(t, dir, "tar", "-xzf", filepath.Join(out, name+".tar.gz"))
		requireWorks(t, filepath.Join(dir, name, "antlerctl"), "v1.2.3-rc1")
		requireShare(t, filepath.Join(dir, name, "share"), "site-functions", "")
		require.FileExists(t, filepath.Join(dir, name, "LICENSE"))
		requireLicences(t, filepath.Join(dir, name, "antlerctl"), filepath.Join(dir, name, "THIRD-PARTY-LICENSES.txt"))
	})
}

// requireLicences checks that the file at path has a text for every module in the program.
func requireLicences(t *testing.T, program, path string) {
	t.Helper()

	info, err := buildinfo.ReadFile(program)
	require.NoError(t, err)
	require.NotEmpty(t, info.Deps)

	text, err := os.ReadFile(path)
	require.NoError(t, err)

	for _, m := range info.Deps {
		require.Contains(t, string(text), "\n"+m.Path+"@"+m.Version+"/")
	}
}

func TestInstallFromGitURL(t *testing.T) {
	clone := t.TempDir()
	execute(t, clone, "git", "clone", "--depth", "1", "file://"+execute(t, checkout, "git", "rev-parse", "--show-toplevel"), ".")

	version := execute(t, clone, "git", "describe", "--tags", "--always")

	t.Run("MakeInstall", func(t *testing.T) {
		prefix := filepath.Join(t.TempDir(), "my tools")

		execute(t, clone, "make", "install", "PREFIX="+prefix)
		requireWorks(t, filepath.Join(prefix, "bin/antlerctl"), version)
		requireShare(t, filepath.Join(prefix, "share"), "site-functions", "")

		execute(t, clone, "make", "uninstall", "PREFIX="+prefix)
		require.Empty(t, execute(t, prefix, "find", ".", "-type", "f"))
	})

	// Under sudo, make must not compile: GO=false fails if it does.
	t.Run("SudoMakeInstall", func(t *testing.T) {
		root := t.TempDir()

		execute(t, clone, "make", "antlerctl")
		execute(t, clone, "SUDO_USER=user", "make", "install", "GO=false", "DESTDIR="+root)
		requireWorks(t, filepath.Join(root, "usr/local/bin/antlerctl"), version)
		requireShare(t, filepath.Join(root, "usr/local/share"), "site-functions", "")
	})

	t.Run("GoInstall", func(t *testing.T) {
		bin := t.TempDir()

		execute(t, clone, "GOBIN="+bin, "go", "install", "./cmd/antlerctl")
		requireWorks(t, filepath.Join(bin, "antlerctl"), "dev")
	})
}

func TestBuildFromSourceArchive(t *testing.T) {
	dir := t.TempDir()

	execute(t, checkout, "git", "archive", "-o", filepath.Join(dir, "source.tar"), "HEAD")
	execute(t, dir, "tar", "-xf", "source.tar")
	execute(t, dir, "go", "build", "./cmd/antlerctl")
	requireWorks(t, filepath.Join(dir, "antlerctl"), "dev")
}

// TestCompilesForOtherSystems fails when antlerctl, or a package that it imports, uses a call that only Linux has.
func TestCompilesForOtherSystems(t *testing.T) {
	for _, p := range []platform{"darwin/arm64", "windows/amd64"} {
		execute(t, checkout, "CGO_ENABLED=0", "GOOS="+p.os(), "GOARCH="+p.arch(), "go", "build", "./cmd/antlerctl/command")
	}
}
