package bootconfig

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// maxMisnamed is the maximum number of misnamed files that StatusFile lists.
const maxMisnamed = 10

// misnamedNotes returns a paragraph for each file in dir that looks like a configuration but is not named File.
func misnamedNotes(dir string) string {
	// The import reports an unreadable partition.
	entries, _ := os.ReadDir(dir)

	var notes []string

	for _, entry := range entries {
		note := misnamedNote(dir, entry.Name())
		if note == "" {
			continue
		}

		if len(notes) == maxMisnamed {
			notes = append(notes, "\nMore such files follow.\n")

			break
		}

		notes = append(notes, note)
	}

	return strings.Join(notes, "")
}

// misnamedNote returns the paragraph for one file, or "" if it does not look like a misnamed configuration.
func misnamedNote(dir, name string) string {
	// FAT ignores case. macOS stores a file's attributes in "._NAME".
	lower := strings.ToLower(name)
	if lower == File || lower == originalFile || lower == StatusFile || strings.HasPrefix(name, "._") {
		return ""
	}

	// Do not read the firmware, kernels and device trees, which would slow down the boot.
	namedYAML := strings.Contains(lower, "yaml") || strings.Contains(lower, "yml")
	if extension := filepath.Ext(lower); !namedYAML && extension != "" && extension != ".txt" && !strings.HasPrefix(lower, "antler.") {
		return ""
	}

	// An unreadable file is judged by its name.
	raw, _ := read(dir, name)
	secret := holdsKey(raw)

	if !namedYAML && !secret {
		return ""
	}

	note := fmt.Sprintf("\nWarning: %q was ignored, because the node reads only %s.\n"+
		"To apply it, rename it to %s (your computer may hide extensions) and reboot the node. Otherwise delete it.\n", name, File, File)
	if secret {
		note += "It still contains secrets, which anyone who has this card can read.\n"
	}

	return note
}

// holdsKey reports whether a file contains a private key, in UTF-8 or UTF-16.
func holdsKey(raw []byte) bool {
	return bytes.Contains(bytes.ReplaceAll(raw, []byte{0}, nil), []byte("PRIVATE KEY"))
}
