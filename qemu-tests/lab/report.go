package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"text/tabwriter"
	"time"
)

// Case is a named result in a report.
type Case struct {
	Name string `json:"name"`
	// Promise is the property that the case demonstrates, in one sentence.
	Promise string `json:"promise"`
	Passed  bool   `json:"passed"`
	// Figures are the measurements. Keys of times in milliseconds end in _ms.
	Figures map[string]any `json:"figures,omitempty"`
	// Failures are the checks that failed.
	Failures []string `json:"failures,omitempty"`
	// Ended is when the case finished. The cases of a Partial report may come from several runs.
	Ended time.Time `json:"ended"`
}

// Report is the result of a suite, which is written to build/reports/NAME.json.
type Report struct {
	Name  string `json:"name"`
	Cases []Case `json:"cases"`
	// Partial is set when only some of the suite's tests were run. The file then keeps its earlier results of the
	// others.
	Partial bool `json:"-"`

	mu sync.Mutex
}

// Begin removes the previous run's report from dir, in case this run is interrupted before it writes its own.
func (r *Report) Begin(dir string) error {
	if r.Partial {
		return nil
	}

	err := os.Remove(filepath.Join(dir, r.Name+".json"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	return err
}

// Add adds a case.
func (r *Report) Add(c Case) {
	r.mu.Lock()
	defer r.mu.Unlock()

	c.Ended = time.Now().Round(time.Second)
	r.Cases = append(r.Cases, c)
}

// Write writes the report into dir, and prints it to w as a table.
func (r *Report) Write(dir string, w io.Writer) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	err := os.MkdirAll(dir, 0o755)
	if err != nil {
		return fmt.Errorf("write report: %w", err)
	}

	path := filepath.Join(dir, r.Name+".json")

	content, err := json.MarshalIndent(&Report{Name: r.Name, Cases: append(r.earlierCases(path), r.Cases...)}, "", "  ")
	if err != nil {
		return fmt.Errorf("write report: %w", err)
	}

	err = os.WriteFile(path, append(content, '\n'), 0o644)
	if err != nil {
		return fmt.Errorf("write report: %w", err)
	}

	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)

	for _, c := range r.Cases {
		verdict := "passed"
		if !c.Passed {
			verdict = "FAILED"
		}

		fmt.Fprintf(table, "%s\t%s\t%v\n", verdict, c.Promise, c.Figures)
	}

	table.Flush()

	for _, c := range r.Cases {
		for _, failure := range c.Failures {
			fmt.Fprintf(w, "%s: %s\n", c.Name, failure)
		}
	}

	fmt.Fprintln(w, "written to", path)

	return nil
}

// earlierCases returns the cases in the existing file that a Partial run did not repeat. A missing or invalid file has
// none.
func (r *Report) earlierCases(path string) []Case {
	var last Report

	content, err := os.ReadFile(path)
	if !r.Partial || err != nil || json.Unmarshal(content, &last) != nil {
		return nil
	}

	return slices.DeleteFunc(last.Cases, func(c Case) bool {
		return slices.ContainsFunc(r.Cases, func(now Case) bool { return now.Name == c.Name })
	})
}
