// Command imports checks the import rules of CONTRIBUTING.md. Run it in the module's root; `make check` does.
package main

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"strings"
)

const module = "antler/"

func main() {
	violations, err := check(os.DirFS("."))
	if err != nil {
		fmt.Fprintln(os.Stderr, "check imports:", err)
		os.Exit(2)
	}

	if len(violations) > 0 {
		fmt.Fprintln(os.Stderr, strings.Join(violations, "\n"))
		fmt.Fprintln(os.Stderr, "move shared types to api/, or define an interface where it is used: see CONTRIBUTING.md")
		os.Exit(1)
	}
}

// check returns one line per forbidden import. It ignores build tags, so it also covers the files of other platforms.
// Tests are exempt: they connect real services to each other.
func check(tree fs.FS) ([]string, error) {
	var violations []string

	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == "build" || name == ".git" || entry.Name() == "testdata"):
			return fs.SkipDir
		case entry.IsDir() || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go"):
			return nil
		}

		found, err := checkFile(tree, name)
		violations = append(violations, found...)

		return err
	})

	return violations, err
}

func checkFile(tree fs.FS, name string) ([]string, error) {
	source, err := fs.ReadFile(tree, name)
	if err != nil {
		return nil, err
	}

	files := token.NewFileSet()

	file, err := parser.ParseFile(files, name, source, parser.ImportsOnly)
	if err != nil {
		return nil, err
	}

	var violations []string

	for _, spec := range file.Imports {
		imported, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, "\"`"), module)
		if ours && !allowed(path.Dir(name), imported) {
			violations = append(violations, fmt.Sprintf("%s: %s must not import %s", files.Position(spec.Pos()), path.Dir(name), imported))
		}
	}

	return violations, nil
}
