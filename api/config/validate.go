package config

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Problem is one validation error.
type Problem struct {
	// Path is the setting's key, for example cluster.nodes[2].address.
	Path string
	// Reason describes the error.
	Reason string
	// Hint describes how to fix it.
	Hint string
	// Line is the setting's line in the file, or 0 if it is unknown.
	Line int
}

// String formats the problem on one line. It escapes unprintable characters, which could control a terminal.
func (p Problem) String() string {
	var parts []string

	if p.Line > 0 {
		parts = append(parts, fmt.Sprintf("line %d", p.Line))
	}

	for _, part := range []string{p.Path, p.Reason, p.Hint} {
		if part != "" {
			parts = append(parts, printable(part))
		}
	}

	return strings.Join(parts, ": ")
}

// maxPartLength is the number of bytes after which a part of a problem is cut off.
const maxPartLength = 1000

func printable(text string) string {
	var b strings.Builder

	for i, r := range text {
		switch {
		case i >= maxPartLength:
			return b.String() + "..."
		case strconv.IsPrint(r):
			b.WriteRune(r)
		default:
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}

	return b.String()
}

// Problems lists the validation errors of a configuration. A non-empty list is an error.
type Problems []Problem

// Error lists the first MaxProblems problems, one per line.
func (p Problems) Error() string {
	if len(p) == 1 {
		return "refused: " + p[0].String()
	}

	var b strings.Builder

	if len(p) > MaxProblems {
		p = p[:MaxProblems]
		fmt.Fprintf(&b, "refused for more than %[1]d reasons, of which the first %[1]d are:", MaxProblems)
	} else {
		fmt.Fprintf(&b, "refused for %d reasons:", len(p))
	}

	for _, problem := range p {
		b.WriteString("\n  " + problem.String())
	}

	return b.String()
}

func (p *Problems) add(path, reason, hint string) {
	*p = append(*p, Problem{Path: path, Reason: reason, Hint: hint})
}

// err returns the list as an error, or nil if it is empty.
func (p Problems) err() error {
	if len(p) == 0 {
		return nil
	}

	return p
}

// Validate checks the whole configuration and returns all errors at once, as Problems. The certificates must be valid
// at now. Checks that depend on the host are in ValidateLocal, and those for new files in ValidateNew.
func (c *Config) Validate(now time.Time) error {
	var problems Problems

	if c.Version != 1 {
		problems.add("version", fmt.Sprintf("%d is not a supported format version", c.Version), "use 1")
	}

	c.Cluster.validate(&problems)
	c.validateNode(&problems)
	c.validatePKI(&problems, now)

	return problems.err()
}

// joinNames returns the members' names, separated by commas.
func joinNames(members []Member) string {
	out := make([]string, 0, len(members))

	for _, m := range members {
		out = append(out, m.Name)
	}

	return strings.Join(out, ", ")
}

func index(path string, i int) string { return fmt.Sprintf("%s[%d]", path, i) }
