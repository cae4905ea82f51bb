package config

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

const plainTextHint = "save it as plain text in UTF-8"

// foreignFormats lists the signatures of formats in which editors save a file by default or by mistake.
var foreignFormats = []struct{ signature, name string }{
	{`{\rtf`, "a Rich Text (RTF) document"},
	{"PK\x03\x04", "a word processor document (DOCX, ODT or Pages) or a ZIP archive"},
	{"\xd0\xcf\x11\xe0", "a Word document"},
	{"%PDF-", "a PDF document"},
	{"<!DOCTYPE", "a web page"},
	{"<!doctype", "a web page"},
	{"<html", "a web page"},
	{"<?xml", "an XML document"},
	{"\xff\xfe\x00\x00", "encoded in UTF-32"},
	{"\x00\x00\xfe\xff", "encoded in UTF-32"},
}

// ReadText reads a small text file in any encoding that a configuration may have, and returns it with Unix line ends.
func ReadText(path string) (string, error) {
	raw, err := ReadFile(path)
	if err != nil {
		return "", err
	}

	text, _, err := toText(raw)

	return text, err
}

// toText converts a file to UTF-8 with Unix line ends. guessed is true if the file was in neither UTF-8 nor UTF-16 and
// was read as Windows-1252.
func toText(raw []byte) (text string, guessed bool, err error) {
	if len(raw) > MaxFileSize {
		return "", false, ErrTooLarge
	}

	for _, format := range foreignFormats {
		if bytes.HasPrefix(raw, []byte(format.signature)) {
			return "", false, Problems{{Reason: "the file is " + format.name, Hint: plainTextHint}}
		}
	}

	switch order := utf16Order(raw); {
	case order != nil && len(raw)%2 != 0:
		return "", false, Problems{{Reason: "the file is incomplete UTF-16 text", Hint: plainTextHint}}
	case order != nil:
		units := make([]uint16, len(raw)/2)
		for i := range units {
			units[i] = order.Uint16(raw[2*i:])
		}

		text = string(utf16.Decode(units))
	case utf8.Valid(raw):
		text = string(raw)
	default:
		text, guessed = fromWindows1252(raw), true
	}

	// DOS programs end a file with Ctrl-Z.
	text = strings.TrimSuffix(strings.TrimLeft(text, "\ufeff"), "\x1a")

	return withoutFence(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)), guessed, nil
}

// withoutFence removes the Markdown code fence around text that was copied from a page. Line numbers stay the same.
func withoutFence(text string) string {
	body, closed := strings.CutSuffix(strings.TrimRight(text, " \n"), "\n```")
	if end := strings.IndexByte(body, '\n'); closed && end >= 0 && strings.HasPrefix(body, "```") {
		return body[end:] + "\n"
	}

	return text
}

// utf16Order returns the byte order of UTF-16 text, or nil for anything else. Without a byte order mark, it recognizes
// two leading ASCII characters.
func utf16Order(raw []byte) binary.ByteOrder {
	startsWithASCII := func(low, high int) bool {
		return len(raw) >= 4 && raw[low] != 0 && raw[high] == 0 && raw[low+2] != 0 && raw[high+2] == 0
	}

	switch {
	case bytes.HasPrefix(raw, []byte{0xff, 0xfe}), startsWithASCII(0, 1):
		return binary.LittleEndian
	case bytes.HasPrefix(raw, []byte{0xfe, 0xff}), startsWithASCII(1, 0):
		return binary.BigEndian
	}

	return nil
}

// fromWindows1252 converts the bytes that are not valid UTF-8, and keeps the rest.
func fromWindows1252(raw []byte) string {
	var b strings.Builder

	for len(raw) > 0 {
		r, size := utf8.DecodeRune(raw)
		if r == utf8.RuneError && size == 1 {
			r = charmap.Windows1252.DecodeByte(raw[0])
		}

		b.WriteRune(r)

		raw = raw[size:]
	}

	return b.String()
}

// isControl reports whether YAML forbids the character even in a comment.
func isControl(r rune) bool {
	return unicode.IsControl(r) && r != '\n' && r != '\t' && r != '\u0085' || r == '\ufffe' || r == '\uffff'
}

// isInvisible reports whether an editor shows the character as an ordinary space or not at all.
func isInvisible(r rune) bool {
	return r != ' ' && r != '\n' && r != '\t' && unicode.In(r, unicode.Cc, unicode.Cf, unicode.Z, unicode.Variation_Selector)
}

// lookalikes maps the characters that word processors and input methods substitute to those that were meant.
var lookalikes = map[rune]rune{
	'“': '"', '”': '"', '„': '"', '«': '"', '»': '"', '‘': '\'', '’': '\'', '‚': '\'',
	'‐': '-', '‑': '-', '–': '-', '—': '-', '−': '-', '•': '-', '：': ':', '，': ',',
}

func isLookalike(r rune) bool { return r >= utf8.RuneSelf && lookalikes[r] != 0 }

// describeCharacter names a control, invisible or typographic character, and says how to correct it.
func describeCharacter(r rune) (reason, hint string) {
	switch {
	case isLookalike(r):
		return fmt.Sprintf("contains the typographic character %c (%U)", r, r), fmt.Sprintf("type a plain %c instead", lookalikes[r])
	case r == 0:
		return "contains a NUL byte, so the file is damaged or is not text", "copy the file again, or " + plainTextHint
	case unicode.IsControl(r):
		return fmt.Sprintf("contains a control character (%U)", r), "remove it"
	case r == '\u00a0' || r == '\u202f':
		return fmt.Sprintf("contains an invisible no-break space (%U)", r), "type an ordinary space instead, or remove it"
	}

	return fmt.Sprintf("contains an invisible character (%U)", r), "remove it, or type the line again"
}

var comment = regexp.MustCompile(`(^|[ \t])#.*`)

// findCharacter returns a problem for the first character that matches, or nil.
func findCharacter(text string, inComments bool, match func(rune) bool) Problems {
	number := 0

	for line := range strings.Lines(text) {
		number++

		at := strings.IndexFunc(line, match)
		if at < 0 || !inComments && comment.MatchString(line[:at]) {
			continue
		}

		r, _ := utf8.DecodeRuneInString(line[at:])
		reason, hint := describeCharacter(r)

		return Problems{{Line: number, Reason: fmt.Sprintf("column %d %s", utf8.RuneCountInString(line[:at])+1, reason), Hint: hint}}
	}

	return nil
}

// withoutSmartQuotes removes a pair of typographic quotation marks around text. YAML takes them as part of the value.
func withoutSmartQuotes(text string) string {
	first, head := utf8.DecodeRuneInString(text)
	last, tail := utf8.DecodeLastRuneInString(text)

	if mark := lookalikes[first]; (mark == '"' || mark == '\'') && lookalikes[last] == mark && head+tail <= len(text) {
		return text[head : len(text)-tail]
	}

	return text
}
