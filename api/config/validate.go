package config

import (
	"fmt"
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
}

// String formats the problem on one line.
func (p Problem) String() string {
	text := p.Path + ": " + p.Reason
	if p.Hint != "" {
		text += ": " + p.Hint
	}

	return text
}

// Problems lists the validation errors of a configuration. A non-empty list is an error.
type Problems []Problem

// Error lists all problems, one per line.
func (p Problems) Error() string {
	if len(p) == 1 {
		return "refused: " + p[0].String()
	}

	var b strings.Builder

	fmt.Fprintf(&b, "refused for %d reasons:", len(p))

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
// at now. Checks that depend on the host are in ValidateLocal.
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
