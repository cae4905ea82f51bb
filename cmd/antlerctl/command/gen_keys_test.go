package command

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/config/gen"
)

// filesBelow returns the content of every file below dir, by relative path.
func filesBelow(t *testing.T, dir string) map[string]string {
	t.Helper()

	files := map[string]string{}

	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}

		raw, err := os.ReadFile(filepath.Join(dir, path))
		files[path] = string(raw)

		return err
	}))

	return files
}

// keptCopies returns the files that the only replacing run has kept.
func keptCopies(t *testing.T, dir string) map[string]string {
	t.Helper()

	runs, err := filepath.Glob(filepath.Join(dir, gen.ReplacedDir, "*"))
	require.NoError(t, err)
	require.Len(t, runs, 1)

	info, err := os.Stat(runs[0])
	require.NoError(t, err)
	require.Equal(t, fs.FileMode(0o700), info.Mode().Perm())

	return filesBelow(t, runs[0])
}

func regenerate(t *testing.T, dir string, flags ...string) (code int, out, errs string) {
	t.Helper()

	return run(t, t.Context(), "", append([]string{"gen", "config", filepath.Join(dir, "cluster.yaml"), "-o", dir}, flags...)...)
}

func TestGenConfigRefusesRenewalWithoutCA(t *testing.T) {
	dir := generateConfig(t)
	require.NoError(t, os.Remove(filepath.Join(dir, "ca.yaml")))
	before := filesBelow(t, dir)

	for _, flags := range [][]string{nil, {"--check"}} {
		code, _, errs := regenerate(t, dir, flags...)
		require.Equal(t, exitFailed, code)
		require.Contains(t, errs, "ca.yaml is missing")
		require.Equal(t, before, filesBelow(t, dir))
	}
}

func TestGenConfigRefusesCAOfNamesake(t *testing.T) {
	dir := generateConfig(t)
	require.NoError(t, os.Rename(filepath.Join(generateConfig(t), "ca.yaml"), filepath.Join(dir, "ca.yaml")))
	before := filesBelow(t, dir)

	code, _, errs := regenerate(t, dir)
	require.Equal(t, exitFailed, code)
	require.Contains(t, errs, "were not generated with")
	require.NotContains(t, errs, "--force", "--force would replace the CA too")
	require.Equal(t, before, filesBelow(t, dir))
}

func TestGenConfigForceKeepsCopies(t *testing.T) {
	dir := generateConfig(t)
	before := filesBelow(t, dir)
	delete(before, "cluster.yaml")

	code, _, errs := regenerate(t, dir, "--force")
	require.Equal(t, exitOK, code, errs)
	require.Contains(t, errs, "created the new cluster home")
	require.Equal(t, before, keptCopies(t, dir))
	require.NotEqual(t, before["ca.yaml"], filesBelow(t, dir)["ca.yaml"])
}

func TestGenConfigRenewalKeepsCAAndCopies(t *testing.T) {
	dir := generateConfig(t)
	code, _, errs := regenerate(t, dir, "--talos")
	require.Equal(t, exitOK, code, errs)
	require.NoError(t, os.RemoveAll(filepath.Join(dir, gen.ReplacedDir)))

	before := filesBelow(t, dir)
	require.Contains(t, before, "n1.talos-service.yaml")

	code, _, errs = regenerate(t, dir, "--talos")
	require.Equal(t, exitOK, code, errs)
	require.Contains(t, errs, "renewed the files of cluster home")
	require.Equal(t, before["ca.yaml"], filesBelow(t, dir)["ca.yaml"])

	delete(before, "cluster.yaml")
	delete(before, "ca.yaml")
	require.Equal(t, before, keptCopies(t, dir))
}

func TestGenConfigCheckWritesNothing(t *testing.T) {
	dir := generateConfig(t)
	before := filesBelow(t, dir)
	fresh := filepath.Join(dir, "fresh")

	for want, flags := range map[string][]string{
		"renew the files of cluster home in " + dir: {"--check"},
		"create the new cluster home in " + dir:     {"--check", "--force"},
		"create the new cluster home in " + fresh:   {"--check", "-o", fresh},
	} {
		code, out, errs := regenerate(t, dir, flags...)
		require.Equal(t, exitOK, code, errs)
		require.Contains(t, out, want)
	}

	require.Equal(t, before, filesBelow(t, dir))
	require.NoDirExists(t, fresh)
}

func genCert(t *testing.T, dir, file string, flags ...string) (code int, errs string) {
	t.Helper()

	code, _, errs = run(t, t.Context(), "", append([]string{"gen", "cert", "--ca", filepath.Join(dir, "ca.yaml"), "--name", "bob", "-o", filepath.Join(dir, file)}, flags...)...)

	return code, errs
}

func TestGenCertRefusesOtherFiles(t *testing.T) {
	dir := generateConfig(t)
	before := filesBelow(t, dir)

	for _, argv := range [][]string{{"ca.yaml"}, {"ca.yaml", "--force"}, {"n1.yaml"}, {"admin.yaml"}, {"reader.yaml"}, {"cluster.yaml"}, {".", "--force"}} {
		code, errs := genCert(t, dir, argv[0], argv[1:]...)
		require.Equal(t, exitFailed, code, argv)
		require.Contains(t, errs, "with -o", argv)
		require.Equal(t, before, filesBelow(t, dir), argv)
	}

	code, errs := genCert(t, dir, "reader.yaml", "--force")
	require.Equal(t, exitOK, code, errs)
	require.Equal(t, map[string]string{"reader.yaml": before["reader.yaml"]}, keptCopies(t, dir))
}

func TestGenCertRenewsSameUser(t *testing.T) {
	dir := generateConfig(t)

	code, errs := genCert(t, dir, "bob.yaml")
	require.Equal(t, exitOK, code, errs)
	require.Contains(t, errs, "created "+filepath.Join(dir, "bob.yaml"))

	first := filesBelow(t, dir)["bob.yaml"]

	code, errs = genCert(t, dir, "bob.yaml", "--lifetime", "90d")
	require.Equal(t, exitOK, code, errs)
	require.Contains(t, errs, "renewed "+filepath.Join(dir, "bob.yaml"))
	require.Equal(t, map[string]string{"bob.yaml": first}, keptCopies(t, dir))
}

func TestFlashRefusesKeyFileAndImageAsTarget(t *testing.T) {
	dir := generateConfig(t)
	image := filepath.Join(dir, "antler.img")
	require.NoError(t, os.WriteFile(image, []byte("image"), 0o600))
	before := filesBelow(t, dir)

	for target, want := range map[string]string{"ca.yaml": "contains a private key", "n1.yaml": "contains a private key", "antler.img": "is the image itself"} {
		code, _, errs := run(t, t.Context(), "", "flash", image, filepath.Join(dir, target), "--erase")
		require.Equal(t, exitFailed, code)
		require.Contains(t, errs, want)
	}

	require.Equal(t, before, filesBelow(t, dir))
}

func TestGenCertFillsEmptyFile(t *testing.T) {
	dir := generateConfig(t)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "tmp.x"), nil, 0o600))

	code, errs := genCert(t, dir, "tmp.x", "--role", "admin")
	require.Equal(t, exitOK, code, errs)
	require.Contains(t, errs, `for "bob" with the role admin`)
	require.Contains(t, filesBelow(t, dir)["tmp.x"], "PRIVATE KEY")
	require.NoDirExists(t, filepath.Join(dir, gen.ReplacedDir))
}

func TestGenConfigNamesDirectoryAndNextStep(t *testing.T) {
	file := filepath.Join(generateConfig(t), "cluster.yaml")
	t.Chdir(t.TempDir())

	code, _, errs := run(t, t.Context(), "", "gen", "config", file)
	require.Equal(t, exitOK, code, errs)
	require.Contains(t, errs, "in the current directory\n")
	require.Contains(t, errs, "antlerctl flash")

	code, _, errs = run(t, t.Context(), "", "gen", "config", file)
	require.Equal(t, exitOK, code, errs)
	require.Contains(t, errs, "antlerctl -c admin.yaml node configure")
	require.NotContains(t, errs, "antlerctl flash")
}
