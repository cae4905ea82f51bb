package lab

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPartialReportKeepsEarlierCases(t *testing.T) {
	dir := t.TempDir()

	cases := func(partial bool, names ...string) []string {
		report := &Report{Name: "image", Partial: partial}
		for _, name := range names {
			report.Add(Case{Name: name})
		}

		require.NoError(t, report.Write(dir, io.Discard))

		content, err := os.ReadFile(filepath.Join(dir, "image.json"))
		require.NoError(t, err)

		var written Report
		require.NoError(t, json.Unmarshal(content, &written))

		var found []string
		for _, c := range written.Cases {
			found = append(found, c.Name)
		}

		return found
	}

	require.Equal(t, []string{"Flash"}, cases(true, "Flash"))
	require.Equal(t, []string{"Flash", "Upgrade"}, cases(true, "Upgrade"))
	require.Equal(t, []string{"Upgrade", "Flash"}, cases(true, "Flash"))
	require.Equal(t, []string{"Boot"}, cases(false, "Boot"), "a full run replaces all earlier cases")
}
