package moosefs

import (
	"context"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// testSuffix ends the names of the C unit tests.
const testSuffix = "_test.c"

// UnitTestDir is the directory, below the result of BuildSanitized, in which src/DIR/NAME_test.c is the program DIR/NAME.
const UnitTestDir = "tests"

// buildUnitTests writes the unit tests of src/dir below root, with the flags of p.
//
// A test links against an archive of Antler's files and of mfscommon, and unused functions are discarded. It can thus
// include the file that it tests, and has to define only the other MooseFS functions that it reaches.
func (c compiler) buildUnitTests(ctx context.Context, p program, dir, root string) error {
	tree := os.DirFS(c.tree)
	tests, err := fs.Glob(tree, path.Join(ownDir, dir, "*"+testSuffix))
	if err != nil || len(tests) == 0 {
		return err
	}
	files, err := p.sources(tree)
	if err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(name string) bool { return path.Dir(name) == p.upstream || name == "mfscommon/main.c" })
	objects, err := c.compileAll(ctx, p, slices.Concat(tests, files))
	if err != nil {
		return err
	}
	archive := dir + ".a"
	if _, err := output(command(ctx, c.tree, c.triplet+"-ar", append([]string{"rcs", archive}, objects[len(tests):]...)...)); err != nil {
		return err
	}
	for i, test := range tests {
		out := filepath.Join(root, UnitTestDir, dir, strings.TrimSuffix(path.Base(test), testSuffix))
		if err := c.linkTo(ctx, out, p, []string{objects[i], archive}); err != nil {
			return err
		}
	}
	return nil
}
