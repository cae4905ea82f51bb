package moosefs

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// Paths of the programs, relative to the root.
const (
	Master      = "usr/sbin/mfsmaster"
	Chunkserver = "usr/sbin/mfschunkserver"
	Mount       = "usr/bin/mfsmount"
)

// program describes how to build one program. The definitions and libraries are those of its Makefile.am.
type program struct {
	path string
	// upstream is its directory in MooseFS's source, and own its directory in src.
	upstream, own      string
	defines, libraries []string
}

var programs = []program{
	{Master, "mfsmaster", "master", []string{"-DMFSMAXFILES=16384"}, []string{"-lz"}},
	{
		Chunkserver, "mfschunkserver", "chunkserver",
		[]string{"-DMFSMAXFILES=16384", "-pthread", "-D_USE_PTHREADS", "-DUSE_CONNCACHE", "-DUSE_IONICE"}, []string{"-lz", "-lm"},
	},
	{Mount, "mfsclient", "mount", []string{"-pthread", "-D_USE_PTHREADS", "-DMFSMOUNT=1"}, []string{"-lfuse3"}},
}

func (p program) name() string { return path.Base(p.path) }

// preprocessorFlags returns the definitions and the include path, relative to the top of the source tree.
func (p program) preprocessorFlags() []string {
	return slices.Concat(p.defines, []string{
		"-DAPPNAME=" + p.name(), "-DHAVE_CONFIG_H", "-D_GNU_SOURCE", "-D_FILE_OFFSET_BITS=64", "-DDEFAULT_SUGID_CLEAR_MODE_EXT",
		"-I" + p.upstream, "-Imfscommon", "-I" + path.Join(ownDir, p.own), "-I" + path.Join(ownDir, "common"),
	})
}

// sources returns the program's C files in the source tree: those that its Makefile.am lists, and Antler's.
func (p program) sources(tree fs.FS) ([]string, error) {
	makefile := path.Join(p.upstream, "Makefile.am")
	text, err := fs.ReadFile(tree, makefile)
	if err != nil {
		return nil, err
	}
	_, rest, found := strings.Cut(strings.ReplaceAll(string(text), "\\\n", " "), "\n"+p.name()+"_SOURCES =")
	if !found {
		return nil, fmt.Errorf("%s does not list the sources of %s", makefile, p.name())
	}
	list, _, _ := strings.Cut(rest, "\n")
	var files []string
	for name := range strings.FieldsSeq(list) {
		files = append(files, path.Join(p.upstream, name))
	}
	for _, dir := range []string{p.own, "common"} {
		own, err := fs.Glob(tree, path.Join(ownDir, dir, "*.c"))
		if err != nil {
			return nil, err
		}
		files = append(files, own...)
	}
	return slices.DeleteFunc(files, func(name string) bool {
		return path.Ext(name) != ".c" || strings.HasSuffix(name, testSuffix)
	}), nil
}
