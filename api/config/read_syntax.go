package config

import (
	"errors"
	"io"
	"regexp"
	"sort"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxSearchSize is the size up to which a file is parsed repeatedly to find the exact line of a syntax error.
const maxSearchSize = 128 << 10

// ParseDocument returns the document that Read decodes, with its comments, for a caller that edits a file.
func ParseDocument(raw []byte) (*yaml.Node, error) {
	text, _, err := toText(raw)
	if err != nil {
		return nil, err
	}

	return parse(text)
}

// parse returns the only document in text. Empty documents, such as after a trailing `---`, do not count.
func parse(text string) (*yaml.Node, error) {
	if problems := findCharacter(text, true, isControl); problems != nil {
		return nil, problems
	}

	documents, err := parseDocuments(text)

	switch {
	case err != nil:
		return nil, explainSyntax(text, err)
	case len(documents) == 0:
		return nil, ErrEmpty
	case len(documents) > 1:
		return nil, Problems{{Line: documents[1].Line, Reason: "the file has more than one YAML document", Hint: "remove this `---`, or everything from here on"}}
	}

	unquoteKeys(documents[0])

	return documents[0], nil
}

func unquoteKeys(node *yaml.Node) {
	for i, child := range node.Content {
		if node.Kind == yaml.MappingNode && i%2 == 0 {
			child.Value = withoutSmartQuotes(child.Value)
		}

		unquoteKeys(child)
	}
}

// parseDocuments returns the first two documents that have content.
func parseDocuments(text string) ([]*yaml.Node, error) {
	var documents []*yaml.Node

	for decoder := yaml.NewDecoder(strings.NewReader(text)); len(documents) < 2; {
		document := &yaml.Node{}

		err := decoder.Decode(document)
		if errors.Is(err, io.EOF) {
			break
		}

		if err != nil {
			return nil, err
		}

		if len(document.Content) > 0 && !isNull(document.Content[0]) {
			documents = append(documents, document)
		}
	}

	return documents, nil
}

func resolve(node *yaml.Node) *yaml.Node {
	if node.Kind == yaml.AliasNode {
		return node.Alias
	}

	return node
}

func isNull(node *yaml.Node) bool { return node.Kind == yaml.ScalarNode && node.ShortTag() == "!!null" }

const (
	indentHint = "align the keys of a section, and the dashes of a list, with spaces"
	quoteHint  = "put the value in single quotes"
)

// syntaxErrors translates the parser's messages, which it offers only as text. The first match applies.
var syntaxErrors = []struct{ message, reason, hint string }{
	{"',' or ']'", "a list in [ ] is not closed, or lacks a comma", "separate the entries with commas, and end the list with ]"},
	{"',' or '}'", "a section in { } is not closed, or lacks a comma", "write it as {key: value, key: value}"},
	{"expected ':'", "the line is not of the form `key: value`", "put a colon and a space after the key, or # before a comment"},
	{"mapping values", "a key is in an unexpected place", "check the indentation of this line and the `key: value` form of the one above; quote a value that contains `: `"},
	{"sequence entries", "a dash is in an unexpected place", "start each list entry on its own line, or write the list as [a, b]"},
	{"expected key", "the line is indented wrongly, or has text after the end of its value", indentHint},
	{"'-' indicator", "the line is indented wrongly, or has text after the end of its value", indentHint},
	{"<document start>", "the line is outside the sections above it", indentHint},
	{"node content", "a value is missing", "remove an extra comma or bracket, or close the open [ or {"},
	{"end of stream", "a quotation mark is not closed", "end the value with the same mark"},
	{"document indicator", "a quotation mark is not closed", "end the value with the same mark"},
	{"escape", "a backslash in double quotes starts an unknown escape sequence", quoteHint},
	{"hexdecimal", "a backslash in double quotes starts an unknown escape sequence", quoteHint},
	{"unknown anchor", "a value starts with *, but no earlier value has that name (&name)", quoteHint},
	{"any token", "a key or value starts with a reserved character, such as @, % or `", "remove it, or " + quoteHint},
	{"max depth", "values are nested too deeply", "remove the extra brackets or dashes"},
}

var (
	reportedLine = regexp.MustCompile(`^yaml: line (\d+):`)
	tabIndent    = regexp.MustCompile(`^[ -]*\t`)
)

// explainSyntax describes a parser error in the operator's terms.
func explainSyntax(text string, err error) Problems {
	lines := strings.SplitAfter(text, "\n")
	number := errorLine(text, lines, err)
	problem := Problem{Line: number, Reason: "the line is not valid YAML", Hint: "write `key: value`, and quote a value that starts with punctuation"}

	for _, known := range syntaxErrors {
		if strings.Contains(err.Error(), known.message) {
			problem.Reason, problem.Hint = known.reason, known.hint

			break
		}
	}

	if tabIndent.MatchString(lines[number-1]) || strings.Contains(err.Error(), "tab character") {
		problem.Reason, problem.Hint = "the line is indented with a tab, which YAML does not allow", "indent with spaces throughout the file"
	} else if found := findCharacter(lines[number-1], false, isLookalike); found != nil {
		problem.Reason, problem.Hint = found[0].Reason, found[0].Hint
	}

	return Problems{problem}
}

// errorLine returns the first line with which the text fails as it does as a whole. The parser itself often reports the
// line before the start of the enclosing section.
func errorLine(text string, lines []string, err error) int {
	number := 1

	if len(text) <= maxSearchSize {
		number += sort.Search(len(lines), func(i int) bool {
			_, partErr := parseDocuments(strings.Join(lines[:i+1], ""))

			return partErr != nil && partErr.Error() == err.Error()
		})
	} else if match := reportedLine.FindStringSubmatch(err.Error()); match != nil {
		number, _ = strconv.Atoi(match[1])
	}

	return max(1, min(number, len(lines)))
}
