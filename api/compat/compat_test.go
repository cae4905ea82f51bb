package compat_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"antler/api/compat"
)

// recorder collects the failures that a check reports.
type recorder struct {
	testing.TB
	failures []string
}

func (r *recorder) Errorf(format string, args ...any) {
	r.failures = append(r.failures, fmt.Sprintf(format, args...))
}

func TestChecksReportOnlyBreakingChanges(t *testing.T) {
	t.Chdir(t.TempDir())

	path := compat.Path("list.txt")
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}

	if err := os.WriteFile(path, []byte("kept\nremoved\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	compat.Superset(t, "list.txt", []string{"added", "removed", "kept"})
	compat.EqualFile(t, "list.txt", path)

	r := &recorder{TB: t}
	compat.Superset(r, "list.txt", []string{"added", "kept"})
	compat.Equal(r, "list.txt", []byte("kept\n"))

	if len(r.failures) != 2 || !strings.Contains(r.failures[0], `"removed"`) {
		t.Errorf("got failures %q, want one for the removed entry and one for the changed file", r.failures)
	}
}

func TestYAMLKeysFollowTags(t *testing.T) {
	type Item struct {
		Name string `yaml:"id,omitempty"`
	}

	got := compat.YAMLKeys(struct {
		*Item    `yaml:",inline"`
		Untagged int
		Skipped  int             `yaml:"-"`
		List     []Item          `yaml:"list"`
		Map      map[string]Item `yaml:"map"`
	}{})

	if want := []string{"id", "untagged", "list", "list[].id", "map", "map.*.id"}; !slices.Equal(got, want) {
		t.Errorf("got keys %q, want %q", got, want)
	}
}

func TestReleasedMakeTargetsExist(t *testing.T) {
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}

	var targets []string
	for _, rule := range regexp.MustCompile(`(?m)^([a-z][a-z0-9 -]*):([^=]|$)`).FindAllSubmatch(makefile, -1) {
		targets = append(targets, strings.Fields(string(rule[1]))...)
	}

	compat.Superset(t, "make-targets.txt", targets)
}
