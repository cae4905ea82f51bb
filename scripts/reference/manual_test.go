package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/reasons"
)

func read(t *testing.T, name string) string {
	t.Helper()

	text, err := os.ReadFile(filepath.Join(root, name))
	require.NoError(t, err)

	return string(text)
}

func TestEveryReasonAndAlertHasARunbookEntry(t *testing.T) {
	entries := strings.Join(regexp.MustCompile(`(?m)^\|[^|]*`).FindAllString(read(t, "docs/runbooks/README.md"), -1), "\n")

	alerts := regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(read(t, "deploy/kubernetes/monitoring/prometheusrule.yaml"), -1)
	require.NotEmpty(t, alerts)

	for _, alert := range alerts {
		assert.True(t, strings.Contains(entries, code(alert[1])), "alert %s has no entry", alert[1])
	}

	for _, info := range reasons.All() {
		assert.True(t, strings.Contains(entries, code(info.Reason)), "reason %s has no entry", info.Reason)
	}
}

func TestLinksResolve(t *testing.T) {
	pages := []string{"README.md", "CONTRIBUTING.md"}

	require.NoError(t, fs.WalkDir(os.DirFS(root), "docs", func(name string, _ fs.DirEntry, err error) error {
		if filepath.Ext(name) == ".md" {
			pages = append(pages, name)
		}

		return err
	}))

	links := regexp.MustCompile(`\]\(([^():#]*)(?:#([^)]*))?\)`)

	for _, name := range pages {
		for _, link := range links.FindAllStringSubmatch(read(t, name), -1) {
			target := name
			if link[1] != "" {
				target = filepath.Join(filepath.Dir(name), link[1])
			}

			_, err := os.Stat(filepath.Join(root, target))
			if assert.NoError(t, err, "link in %s", name) && link[2] != "" {
				assert.True(t, anchors(read(t, target))[link[2]], "%s links to the missing heading %s#%s", name, target, link[2])
			}
		}
	}
}

// anchors returns the fragments that GitHub derives from a page's headings.
func anchors(text string) map[string]bool {
	found := map[string]bool{}
	punctuation := regexp.MustCompile(`[^\w -]`)

	for _, heading := range regexp.MustCompile(`(?m)^#+ (.*)`).FindAllStringSubmatch(text, -1) {
		found[strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading[1]), ""), " ", "-")] = true
	}

	return found
}
