package main

import (
	"fmt"
	"strings"
)

// A page is a Markdown document under construction.
type page struct{ strings.Builder }

func newPage(title, source string) *page {
	p := &page{}
	fmt.Fprintf(p, "<!-- Generated from %s by `make generate`. Do not edit. -->\n\n# %s\n", source, title)

	return p
}

// block appends a paragraph or heading, unless it is empty.
func (p *page) block(text string) {
	if text = strings.TrimSpace(text); text != "" {
		fmt.Fprintf(p, "\n%s\n", text)
	}
}

// verbatim appends a code block, unless it is empty.
func (p *page) verbatim(text string) {
	if text = strings.Trim(text, "\n"); text != "" {
		p.block("```text\n" + text + "\n```")
	}
}

// table appends a table, unless it has no rows. Each cell is folded onto one line.
func (p *page) table(rows [][]string, header ...string) {
	if len(rows) == 0 {
		return
	}

	fmt.Fprintf(p, "\n| %s |\n|%s\n", strings.Join(header, " | "), strings.Repeat("-|", len(header)))

	for _, row := range rows {
		for _, cell := range row {
			fmt.Fprintf(p, "| %s ", strings.ReplaceAll(prose(cell), "|", `\|`))
		}

		fmt.Fprintln(p, "|")
	}
}

// prose folds a comment onto one line, and escapes "<" outside code spans so that placeholders are not read as HTML.
func prose(text string) string {
	parts := strings.Split(strings.Join(strings.Fields(text), " "), "`")
	for i := 0; i < len(parts); i += 2 {
		parts[i] = strings.ReplaceAll(parts[i], "<", "&lt;")
	}

	return strings.Join(parts, "`")
}

func code[S ~string](text S) string {
	if text == "" {
		return ""
	}

	return "`" + string(text) + "`"
}

func codeList(items []string) string {
	if len(items) == 0 {
		return ""
	}

	return code(strings.Join(items, "`, `"))
}
