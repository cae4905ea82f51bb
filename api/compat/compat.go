// Package compat supports the tests that keep Antler compatible with its first release.
//
// A package keeps the files that the release wrote in its testdata/v1 directory. Every name that this package takes
// is relative to that directory. The files never change: a failing test means that the code broke compatibility.
package compat

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Path returns the path of a released file.
func Path(name string) string { return filepath.Join("testdata", "v1", name) }

// Read returns the content of a released file, decompressed if its name ends in ".gz".
func Read(t testing.TB, name string) []byte {
	t.Helper()

	content, err := os.ReadFile(Path(name))
	if err == nil && strings.HasSuffix(name, ".gz") {
		content, err = gunzip(content)
	}

	if err != nil {
		t.Fatalf("read released file %s: %v", name, err)
	}

	return content
}

func gunzip(compressed []byte) ([]byte, error) {
	reader, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return nil, err
	}

	return io.ReadAll(reader)
}

// Copy copies a released file into dir, for a reader that may modify it, and returns the path of the copy.
// The copy has the file's base name, without ".gz".
func Copy(t testing.TB, name, dir string) string {
	t.Helper()

	path := filepath.Join(dir, strings.TrimSuffix(filepath.Base(name), ".gz"))
	if err := os.WriteFile(path, Read(t, name), 0o600); err != nil {
		t.Fatalf("copy released file %s: %v", name, err)
	}

	return path
}

// Equal fails the test unless current has the same bytes as the released file.
func Equal(t testing.TB, name string, current []byte) {
	t.Helper()

	if released := Read(t, name); !bytes.Equal(released, current) {
		t.Errorf("the format of %s has changed\nreleased: %q\ncurrent:  %q", Path(name), released, current)
	}
}

// EqualFile fails the test unless the file at path has the same bytes as the released file.
func EqualFile(t testing.TB, name, path string) {
	t.Helper()

	current, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("compare with released file %s: %v", name, err)
	}

	Equal(t, name, current)
}

// List returns the entries of a released list, which has one entry per line.
func List(t testing.TB, name string) []string {
	t.Helper()

	entries := strings.FieldsFunc(string(Read(t, name)), func(r rune) bool { return r == '\n' })
	if len(entries) == 0 {
		t.Fatalf("released list %s is empty", Path(name))
	}

	return entries
}

// Superset fails the test for each entry of a released list that current lacks. The list may grow and never shrink.
func Superset(t testing.TB, name string, current []string) {
	t.Helper()

	for _, entry := range List(t, name) {
		if !slices.Contains(current, entry) {
			t.Errorf("released entry %q of %s is missing: restore it, or keep it as an alias", entry, Path(name))
		}
	}
}
