package validate

import (
	"archive/tar"
	"path"
	"regexp"
	"strings"
)

// udevRules is the host's udev rules directory. An extension's files are overlaid on Talos's own.
const udevRules = rootfs + "/usr/lib/udev/rules.d"

// A rule is a list of KEY{attribute}=="value" items. udev ignores invalid rules, and reports them only in its log.
var (
	ruleLine = regexp.MustCompile(`^` + ruleItem + `(\s*,\s*` + ruleItem + `)*\s*,?$`)
	// runs matches the keys that make udev run a program.
	runs = regexp.MustCompile(`\b(PROGRAM|RUN|IMPORT\{program\})`)
)

const ruleItem = `[A-Z]+(\{[^}]+\})?\s*(==|!=|\+=|-=|:=|=)\s*"[^"]*"`

// ruleFile reports whether name is a rules file named after the extension (61-NAME-WHAT.rules), which cannot shadow
// one of Talos's.
func (c *checker) ruleFile(name string) bool {
	own := regexp.MustCompile(`^[0-9]{2}-` + regexp.QuoteMeta(c.Name) + `(-[a-z0-9-]+)?\.rules$`)
	return path.Dir(name) == udevRules && own.MatchString(path.Base(name))
}

// udev checks that each rules file has valid rules and runs no programs, which the host would lack.
func (c *checker) udev() {
	for _, name := range c.sorted() {
		if !c.ruleFile(name) {
			continue
		}
		e := c.files[name]
		if e.Type != tar.TypeReg || e.Mode != 0o644 {
			c.reject(name, "use a file with mode 0644", "rules must be a regular, non-executable file")
			continue
		}
		c.rules(e)
	}
}

func (c *checker) rules(e Entry) {
	found := false
	for line := range strings.SplitSeq(strings.ReplaceAll(string(e.Data), "\\\n", ""), "\n") {
		line = strings.TrimSpace(line)
		switch {
		case line == "" || strings.HasPrefix(line, "#"):
			continue
		case !ruleLine.MatchString(line):
			c.reject(e.Path, "see udev(7)", "udev would ignore this invalid rule: %s", line)
		case runs.MatchString(line):
			c.reject(e.Path, "remove it", "udev cannot run the service's programs: %s", line)
		}
		found = true
	}
	if !found {
		c.reject(e.Path, "remove the file", "the file has no rules")
	}
}
