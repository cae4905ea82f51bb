package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

func TestGenConfigPrintsTalosVersionsAndSources(t *testing.T) {
	dir := generateConfig(t)
	unset := "the default, because " + dir + " has no patches; set it with "
	kept := "as in the patches in " + dir + "; change it with "

	for _, step := range []struct{ flags, talos, drbd string }{
		{"--check", "1.13 (" + unset, "9 (" + unset},
		{"--talos-version 1.14", "1.14 (from ", "9 (" + unset},
		{"--talos-drbd 8.4", "1.14 (" + kept, "8.4 (from "},
		{"", "1.14 (" + kept, "8.4 (" + kept},
	} {
		code, _, errs := regenerate(t, dir, strings.Fields("--talos "+step.flags)...)
		require.Equal(t, exitOK, code, errs)
		require.Contains(t, errs, "Talos version: "+step.talos+"--talos-version)\n")
		require.Contains(t, errs, "DRBD version: "+step.drbd+"--talos-drbd)\n")
	}
}

func TestGenConfigCheckSaysWhatForceReplaces(t *testing.T) {
	dir := generateConfig(t)
	ca := filepath.Join(dir, "ca.yaml")

	check := func(flags ...string) string {
		code, out, errs := regenerate(t, dir, append(flags, "--check")...)
		require.Equal(t, exitOK, code, errs)

		return out
	}

	require.NotContains(t, check(), ", and replace")
	require.NotContains(t, check("--force", "-o", t.TempDir()), ", and replace")
	require.Contains(t, check("--force"), ", and replace the existing CA and secrets in "+ca)
	require.NoError(t, os.Remove(ca))
	require.Contains(t, check("--force"), ", and replace admin.yaml, n1.yaml")
}

func TestGenConfigWarnsOfRenamedNodesFiles(t *testing.T) {
	dir := generateConfig(t)
	require.NoError(t, os.Mkdir(filepath.Join(dir, "other.yaml"), 0o700))

	code, errs := genCert(t, dir, "bob.yaml")
	require.Equal(t, exitOK, code, errs)

	code, _, errs = regenerate(t, dir, "--talos")
	require.Equal(t, exitOK, code, errs)
	require.NotContains(t, errs, "Warning")

	require.NoError(t, os.WriteFile(filepath.Join(dir, "cluster.yaml"), []byte(strings.Replace(clusterFile, "n1", "n9", 1)), 0o600))

	for _, flags := range []string{"--check", "", "--force"} {
		code, _, errs = regenerate(t, dir, strings.Fields("--talos "+flags)...)
		require.Equal(t, exitOK, code, errs)
		require.Regexp(t, `Warning: .* not in the cluster file \((n1\.talos-\w+\.yaml, )+n1\.yaml\)`, errs)
		require.FileExists(t, filepath.Join(dir, "n1.yaml"))
	}
}

func TestGenBlamesDamagedCA(t *testing.T) {
	dir := generateConfig(t)
	ca, whole := filepath.Join(dir, "ca.yaml"), filesBelow(t, dir)["ca.yaml"]

	truncateAt := func(text string) {
		head, _, _ := strings.Cut(whole, text)
		require.NoError(t, os.WriteFile(ca, []byte(head), 0o600))
	}

	truncateAt("password:")

	code, _, errs := regenerate(t, dir)
	require.Equal(t, exitFailed, code)
	require.Contains(t, errs, ca+" is damaged: password")
	require.NotContains(t, errs, "cluster.yaml")

	code, errs = genCert(t, dir, "bob.yaml")
	require.Equal(t, exitOK, code, errs)
	require.Contains(t, errs, "Warning: "+ca+" lists no endpoints")

	truncateAt("-----END PRIVATE")

	code, errs = genCert(t, dir, "bob.yaml")
	require.Equal(t, exitFailed, code)
	require.Contains(t, errs, ca+" is damaged")
	require.Contains(t, errs, "restore it from a backup")
}

func TestOutputPathIsNeverAFormat(t *testing.T) {
	dir := generateConfig(t)
	arguments := map[string][]string{
		"antlerctl gen config": {"gen", "config", filepath.Join(dir, "cluster.yaml")},
		"antlerctl gen cert":   {"gen", "cert", "--ca", filepath.Join(dir, "ca.yaml"), "--name", "grafana"},
	}

	for queue := []*cobra.Command{New(Environment{})}; len(queue) > 0; queue = append(queue[1:], queue[0].Commands()...) {
		if cmd := queue[0]; !usesOutputFormat(cmd) {
			require.Contains(t, arguments, cmd.CommandPath(), "add every command whose -o is a path")
		}
	}

	for name, argv := range arguments {
		t.Chdir(t.TempDir())

		for _, format := range []string{formatJSON, formatYAML} {
			code, _, errs := run(t, t.Context(), "", append(argv, "-o", format)...)
			require.Equal(t, exitUsage, code, name)
			require.Contains(t, errs, "use ./"+format)
			require.Empty(t, filesBelow(t, "."))
		}

		code, _, errs := run(t, t.Context(), "", append(argv, "-o", "./json")...)
		require.Equal(t, exitOK, code, errs)
	}
}
