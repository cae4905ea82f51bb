package main

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

type report struct {
	Name  string   `json:"name"`
	Cases []result `json:"cases"`
	// Skipped names the tests that did not run. They are not cases, because they neither passed nor failed.
	Skipped []string `json:"skipped,omitempty"`
}

type result struct {
	Name     string           `json:"name"`
	Passed   bool             `json:"passed"`
	Figures  map[string]int64 `json:"figures,omitempty"`
	Failures []string         `json:"failures,omitempty"`
	// Ended is when the suite finished.
	Ended time.Time `json:"ended"`
}

var (
	// verdictLine ends a test or subtest.
	verdictLine = regexp.MustCompile(`^\s*--- (PASS|FAIL|SKIP): (\S+) \(([0-9.]+s)\)$`)
	// ownerLine names the test that prints the lines after it.
	ownerLine = regexp.MustCompile(`^=== (?:RUN|CONT|NAME) +(\S*)$`)
)

// parse converts the output of `go test -v`. If the command failed although no test did (a build error, a timeout), the
// report gets a failed case with the suite's name.
func parse(name, output string, failure error, now time.Time) report {
	r := report{Name: name, Cases: []result{}}
	logs, owner := map[string][]string{}, ""

	for line := range strings.SplitSeq(output, "\n") {
		if match := ownerLine.FindStringSubmatch(line); match != nil {
			owner = match[1]
		} else if match := verdictLine.FindStringSubmatch(line); match != nil {
			r.add(match[1], match[2], match[3], logs[match[2]], now)
			delete(logs, match[2])
		} else if strings.HasPrefix(line, "    ") {
			logs[owner] = append(logs[owner], strings.TrimSpace(line))
		}
	}

	if failure != nil && !slices.ContainsFunc(r.Cases, func(c result) bool { return !c.Passed }) {
		r.Cases = append(r.Cases, result{Name: name, Failures: []string{failure.Error()}, Ended: now})
	}

	return r
}

func (r *report) add(verdict, test, elapsed string, log []string, now time.Time) {
	if verdict == "SKIP" {
		r.Skipped = append(r.Skipped, test)

		return
	}

	c := result{Name: test, Passed: verdict == "PASS", Ended: now}
	if !c.Passed {
		c.Failures = log
	}

	if duration, err := time.ParseDuration(elapsed); err == nil {
		c.Figures = map[string]int64{"duration_ms": duration.Milliseconds()}
	}

	r.Cases = append(r.Cases, c)
}
