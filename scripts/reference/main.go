// Command reference generates the pages in docs/reference from the code. Run it through scripts/generate-reference.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

const pagesDir = "docs/reference"

func main() {
	descriptors := flag.String("descriptors", "", "the API's FileDescriptorSet with comments, as written by `buf build`")
	check := flag.Bool("check", false, "write nothing, and fail if a page is stale")

	flag.Parse()

	if err := run(*descriptors, *check); err != nil {
		fmt.Fprintln(os.Stderr, "reference:", err)
		os.Exit(1)
	}
}

func run(descriptors string, check bool) error {
	types, err := parseTypes(".", "api/config", "api/config/gen", "api/resources")
	if err != nil {
		return err
	}

	api, err := apiPage(descriptors)
	if err != nil {
		return err
	}

	pages := map[string]*page{
		"configuration.md": configurationPage(types),
		"resources.md":     resourcesPage(types),
		"antlerctl.md":     commandsPage(),
		"api.md":           api,
		"events.md":        eventsPage(),
		"metrics.md":       metricsPage(),
		"reasons.md":       reasonsPage(),
	}

	if !check {
		return write(pagesDir, pages)
	}

	if names := stale(pagesDir, pages); len(names) > 0 {
		return fmt.Errorf("%s has stale pages %v: run make generate", pagesDir, names)
	}

	return nil
}

func write(dir string, pages map[string]*page) error {
	for name, p := range pages {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(p.String()), 0o644); err != nil {
			return err
		}
	}

	return nil
}

// stale returns the pages that are missing from dir or differ from their generated text.
func stale(dir string, pages map[string]*page) []string {
	var names []string

	for name, p := range pages {
		if have, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(have) != p.String() {
			names = append(names, name)
		}
	}

	slices.Sort(names)

	return names
}
