package command

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPasswordFileAsEditorsSaveIt(t *testing.T) {
	read := func(content string) (string, error) {
		path := filepath.Join(t.TempDir(), "password")
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))

		return readExportPassword(path)
	}

	for _, content := range []string{"pw", "pw \r\n\r\n", "\ufeffpw\n", "\xff\xfep\x00w\x00\r\x00\n\x00", "\xfe\xff\x00p\x00w", "p\x00w\x00"} {
		password, err := read(content)
		require.NoError(t, err, "%q", content)
		require.Equal(t, "pw", password, "%q", content)
	}

	for content, cause := range map[string]string{"\ufeff\r\n": "is empty", "# tv\rpw": "several lines", "pw\u200b": "invisible", `{\rtf1 pw}`: "Rich Text"} {
		_, err := read(content)
		require.ErrorContains(t, err, cause)
	}
}
