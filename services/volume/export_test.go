package volume

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func laptopExport() ExportSpec {
	return ExportSpec{Name: "laptop", Volume: "photos", ReadOnly: true, Networks: []string{"192.168.1.7", "10.0.0.0/8"}, Password: "correct-horse"}
}

func (b *fixture) listExports(t *testing.T) []Export {
	t.Helper()

	all, err := b.ListExports(t.Context())
	require.NoError(t, err)

	return all
}

func TestExportLifecycle(t *testing.T) {
	b := newFixture(t)
	b.create(t, "photos")

	golden, err := os.ReadFile("testdata/export-1.txt")
	require.NoError(t, err)

	var e Export

	for range 2 {
		e, err = b.CreateExport(t.Context(), laptopExport(), "bob")
		require.NoError(t, err)
		require.Equal(t, string(golden), string(e.encode()))
		require.Equal(t, []Export{e}, b.listExports(t))
	}

	// A node of the first release deletes a volume whatever its exports.
	require.NoError(t, os.RemoveAll(b.path("photos")))
	require.True(t, b.listExports(t)[0].Missing)

	b.create(t, "photos")
	require.True(t, b.listExports(t)[0].Missing, "another volume has the name")

	_, err = b.Delete(t.Context(), "photos", 0)
	require.NoError(t, err, "the export is not this volume's")

	for range 2 {
		require.NoError(t, b.DeleteExport(t.Context(), e, "bob"))
		require.Empty(t, b.listExports(t))
	}
}

func TestExportedVolumeIsNotDeleted(t *testing.T) {
	b := newFixture(t)
	v := b.create(t, "photos")

	e, err := b.CreateExport(t.Context(), laptopExport(), "bob")
	require.NoError(t, err)

	_, err = b.Delete(t.Context(), "photos", 0)
	require.ErrorContains(t, err, "exported as laptop")

	_, err = b.DeleteDetached(t.Context(), "photos", v.ID, 0)
	require.ErrorIs(t, err, ErrInUse)
	require.True(t, b.exists("photos"))
	require.NoError(t, b.DeleteExport(t.Context(), e, "bob"))

	_, err = b.Delete(t.Context(), "photos", 0)
	require.NoError(t, err)
}

func TestExportedDirectoryIsNotAdopted(t *testing.T) {
	b := newFixture(t)
	require.NoError(t, os.MkdirAll(filepath.Join(b.root, "films", "old"), 0o755))
	require.NoError(t, os.Mkdir(filepath.Join(b.root, "film"), 0o755))

	spec := laptopExport()
	spec.Volume, spec.Path = "", "/films/old"

	_, err := b.CreateExport(t.Context(), spec, "bob")
	require.NoError(t, err)

	for _, from := range []string{"/films", "/films/old"} {
		_, err = b.Adopt(t.Context(), Spec{Name: "films", Size: 10 << 20}, from)
		require.ErrorIs(t, err, ErrInUse, from)
	}

	_, err = b.Adopt(t.Context(), Spec{Name: "films", Size: 10 << 20}, "/film")
	require.NoError(t, err)
}

func TestExportRefusals(t *testing.T) {
	b := newFixture(t)
	b.create(t, "photos")
	require.NoError(t, os.Symlink("volumes", filepath.Join(b.root, "link")))

	existing, err := b.CreateExport(t.Context(), laptopExport(), "bob")
	require.NoError(t, err)

	type edit = func(*ExportSpec)

	path := func(path string) edit { return func(s *ExportSpec) { s.Volume, s.Path = "", path } }
	networks := func(all ...string) edit { return func(s *ExportSpec) { s.Networks = all } }
	password := func(text string) edit { return func(s *ExportSpec) { s.Password = text } }
	name := func(text string) edit { return func(s *ExportSpec) { s.Name = text } }

	for kind, edits := range map[error][]edit{
		ErrInvalid: {
			path(""), path("/"), path("relative"), path("/volumes"), path("/a/../volumes"), path("/a\nb"), func(s *ExportSpec) { s.Path = "/both" },
			networks(), networks("*"), networks("fd00::/64"), networks("fd00::"), networks("10.0.0.1/24"),
			password("short"), password("has spaces in it"), name("a\nb"), name("same-password"),
		},
		ErrNotFound:     {path("/absent"), func(s *ExportSpec) { s.Volume = "absent" }},
		ErrPrecondition: {path("/link")},
		ErrExists:       {networks("10.0.0.0/8"), password("battery-staple"), func(s *ExportSpec) { s.ReadOnly = false }},
	} {
		for _, change := range edits {
			spec := laptopExport()
			change(&spec)

			_, err := b.CreateExport(t.Context(), spec, "bob")
			require.ErrorIs(t, err, kind, "%+v", spec)
			require.NotContains(t, err.Error(), spec.Password)
		}
	}

	require.Equal(t, []Export{existing}, b.listExports(t))
}
