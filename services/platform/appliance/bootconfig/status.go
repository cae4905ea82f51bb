package bootconfig

import (
	"fmt"
	"path/filepath"
	"strings"
	"unicode"
)

// maxSection is the size limit, in bytes, of each of the three parts of StatusFile: the result of the import, the
// misnamed files, and the hardware report.
const maxSection = 16 << 10

// hardwareHeading starts the last part of StatusFile.
const hardwareHeading = "\nThis machine does not match its configuration:\n"

// printable truncates text to limit bytes and replaces control characters, which could come from the operator's file.
func printable(text string, limit int) string {
	const truncated = "\n[truncated]\n"

	if len(text) > limit {
		text = text[:limit-len(truncated)] + truncated
	}

	return strings.Map(func(r rune) rune {
		if r == unicode.ReplacementChar || r != '\n' && !unicode.IsGraphic(r) {
			return '?'
		}

		return r
	}, text)
}

// writeStatus writes the result of the import to StatusFile, followed by the misnamed files.
func writeStatus(boot Partition, result string) error {
	return replaceStatus(boot, printable(result, maxSection)+printable(misnamedNotes(boot.Dir()), maxSection))
}

// ReportHardware replaces the hardware report at the end of StatusFile. An empty report removes it.
func ReportHardware(boot Partition, report string) error {
	// The report is useful even if the import could not write its result.
	last, _ := read(boot.Dir(), StatusFile)
	text, _, _ := strings.Cut(string(last), hardwareHeading)

	if report != "" {
		text += printable(hardwareHeading+report, maxSection)
	}

	return replaceStatus(boot, text)
}

// replaceStatus writes StatusFile unless its content is unchanged.
func replaceStatus(boot Partition, text string) error {
	last, err := read(boot.Dir(), StatusFile)
	if err == nil && string(last) == text {
		return nil
	}

	err = boot.MakeWritable()
	if err == nil {
		err = replaceFile(filepath.Join(boot.Dir(), StatusFile), []byte(text))
	}

	if err != nil {
		return fmt.Errorf("write %s: %w", StatusFile, err)
	}

	return nil
}
