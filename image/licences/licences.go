// Package licences collects the licence texts of the Go modules that are linked into programs. Those licences require
// that their text accompanies a binary.
package licences

import (
	"bytes"
	"context"
	"debug/buildinfo"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"golang.org/x/mod/module"
)

// File is the name under which the texts are distributed.
const File = "THIRD-PARTY-LICENSES.txt"

// The Mozilla Public License requires saying where the source is.
const header = `Antler's programs contain the Go standard library and the Go modules below, unmodified. Each text follows the files
that it was taken from. A module's source code is available with "go mod download MODULE@VERSION".
`

var (
	licenceName = regexp.MustCompile(`(?i)^(\w.*[-_.])?(licen[cs]e|unlicense|copying|copyright|notice|patents)([-_.].*)?$`)
	sourceName  = regexp.MustCompile(`\.(go|sh|py|proto|json|ya?ml|toml|tmpl|tpl)$`)
)

// Collect returns the texts for the programs, from the module cache of goCommand. It fails if a module has none. The
// result does not depend on the machine's paths.
func Collect(ctx context.Context, goCommand string, programs ...string) ([]byte, error) {
	var modules []*debug.Module

	for _, program := range programs {
		info, err := buildinfo.ReadFile(program)
		if err != nil {
			return nil, fmt.Errorf("read the build information of %s: %w", program, err)
		}

		modules = append(modules, info.Deps...)
	}

	out, err := exec.CommandContext(ctx, goCommand, "env", "GOROOT", "GOMODCACHE").Output()
	if err != nil {
		return nil, fmt.Errorf("find the module cache with %s env: %w", goCommand, err)
	}

	goRoot, cache, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")

	return collect(goRoot, cache, modules)
}

func collect(goRoot, cache string, modules []*debug.Module) ([]byte, error) {
	// Some distributions remove Go's licence files from GOROOT. The modules below golang.org/x have the same texts.
	dirs := map[string]string{"go": filepath.Join(goRoot, "src", "vendor", "golang.org", "x", "crypto")}

	for _, m := range modules {
		if m.Replace != nil {
			m = m.Replace
		}

		name := m.Path + "@" + m.Version

		escapedPath, err := module.EscapePath(m.Path)
		if err != nil {
			return nil, fmt.Errorf("find the licence of %s: %w", name, err)
		}

		escapedVersion, err := module.EscapeVersion(m.Version)
		if err != nil {
			return nil, fmt.Errorf("find the licence of %s: %w", name, err)
		}

		dirs[name] = filepath.Join(cache, escapedPath+"@"+escapedVersion)
		if m.Path == "golang.org/x/sys" {
			dirs["go"] = dirs[name]
		}
	}

	var texts []string

	// Many modules have the same text.
	sources := map[string][]string{}

	for _, name := range slices.Sorted(maps.Keys(dirs)) {
		found, err := read(os.DirFS(dirs[name]))
		if err != nil {
			return nil, fmt.Errorf("read the licence of %s in %s: %w: run `go mod download`", name, dirs[name], err)
		}

		if len(found) == 0 {
			return nil, fmt.Errorf("%s has no licence file in %s, so it cannot be distributed", name, dirs[name])
		}

		for _, file := range slices.Sorted(maps.Keys(found)) {
			text := found[file]
			if sources[text] == nil {
				texts = append(texts, text)
			}

			sources[text] = append(sources[text], path.Join(name, file))
		}
	}

	out, rule := bytes.NewBufferString(header), strings.Repeat("=", 80)
	for _, text := range texts {
		fmt.Fprintf(out, "\n%s\n%s\n%[1]s\n\n%[3]s\n", rule, strings.Join(sources[text], "\n"), text)
	}

	return out.Bytes(), nil
}

// read returns a module's licence files by path. It includes subdirectories, in which forked code has its own licence.
func read(dir fs.FS) (map[string]string, error) {
	found := map[string]string{}

	err := fs.WalkDir(dir, ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == "testdata" || entry.Name() == "vendor" || file != "." && entry.Name()[0] == '.'):
			return fs.SkipDir
		case entry.IsDir() || !licenceName.MatchString(entry.Name()) || sourceName.MatchString(entry.Name()):
			return nil
		}

		text, err := fs.ReadFile(dir, file)
		found[file] = strings.Trim(string(text), "\r\n")

		return err
	})

	return found, err
}
