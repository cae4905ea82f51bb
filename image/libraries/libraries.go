// Package libraries finds the shared libraries that the programs in a Debian tree need. It reads the same ELF entries
// as the dynamic loader (DT_NEEDED, DT_RUNPATH, PT_INTERP), so no list is maintained by hand.
package libraries

import (
	"bytes"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Tree is a root file system with /usr merged.
type Tree struct {
	Root string
	// Arch is a GOARCH value: arm64 or amd64.
	Arch string
}

// machine holds an architecture's ELF machine type and the directories that its loader searches without ld.so.cache,
// which a maintainer script would have built.
type machine struct {
	kind elf.Machine
	dirs []string
}

func machineOf(arch string) (machine, error) {
	switch arch {
	case "arm64":
		return machine{elf.EM_AARCH64, []string{"usr/lib/aarch64-linux-gnu", "usr/lib"}}, nil
	case "amd64":
		return machine{elf.EM_X86_64, []string{"usr/lib/x86_64-linux-gnu", "usr/lib64", "usr/lib"}}, nil
	}
	return machine{}, fmt.Errorf("unknown architecture %s: use arm64 or amd64", arch)
}

// Check fails if a program or library in the tree needs a missing library, which would otherwise go unnoticed until
// the program runs.
func (t Tree) Check() error {
	var missing []string
	err := filepath.WalkDir(t.Root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() || strings.HasSuffix(path, ".ko") {
			return err
		}
		_, lacks, err := t.needs(strings.TrimPrefix(path, t.Root+"/"))
		missing = append(missing, lacks...)
		return err
	})
	return errors.Join(err, missingError(missing))
}

// Needed returns the libraries and loaders that the programs need, directly or transitively, without the programs
// themselves. All paths are relative to the root, as in "usr/sbin/mfsmaster".
func (t Tree) Needed(programs []string) ([]string, error) {
	var found, missing []string
	for todo := slices.Clone(programs); len(todo) > 0; {
		path := todo[0]
		todo = todo[1:]
		needs, lacks, err := t.needs(path)
		if err != nil {
			return nil, err
		}
		missing = append(missing, lacks...)
		for _, lib := range needs {
			if !slices.Contains(found, lib) {
				found, todo = append(found, lib), append(todo, lib)
			}
		}
	}
	slices.Sort(found)
	return found, missingError(missing)
}

func missingError(missing []string) error {
	if len(missing) == 0 {
		return nil
	}
	slices.Sort(missing)
	return fmt.Errorf("libraries are missing:\n%s", strings.Join(slices.Compact(missing), "\n"))
}

// needs returns a file's direct dependencies, and a message for each one that is missing.
func (t Tree) needs(path string) (found, missing []string, err error) {
	m, err := machineOf(t.Arch)
	if err != nil {
		return nil, nil, err
	}
	file, err := read(filepath.Join(t.Root, path), m.kind)
	if err != nil {
		return nil, nil, fmt.Errorf("read /%s: %w", path, err)
	}
	if file.loader != "" {
		found = append(found, mergedPath(file.loader))
	}
	for _, lib := range file.needs {
		at := t.find(m, filepath.Dir(path), file.runpath, lib)
		if at == "" {
			missing = append(missing, "/"+path+" needs "+lib)
			continue
		}
		found = append(found, at)
	}
	return found, missing, nil
}

// mergedPath returns the location of a path in a tree with merged /usr.
func mergedPath(path string) string {
	path = strings.TrimPrefix(path, "/")
	top, _, _ := strings.Cut(path, "/")
	if slices.Contains([]string{"bin", "sbin", "lib", "lib64"}, top) {
		return "usr/" + path
	}
	return path
}

// find returns the path of a library below the root, or "".
func (t Tree) find(m machine, origin string, runpath []string, lib string) string {
	dirs := make([]string, 0, len(runpath)+len(m.dirs)+1)
	for _, p := range runpath {
		if rest, ok := strings.CutPrefix(p, "$ORIGIN"); ok {
			dirs = append(dirs, origin+rest)
			continue
		}
		dirs = append(dirs, mergedPath(p))
	}
	dirs = append(dirs, m.dirs...)
	// A private library may depend on another one in the same directory, which their program has already loaded.
	// systemd's two libraries do this.
	dirs = append(dirs, origin)
	for _, dir := range dirs {
		if _, err := os.Stat(filepath.Join(t.Root, dir, lib)); err == nil {
			return filepath.Join(dir, lib)
		}
	}
	return ""
}

// file is the dynamic linking information of a program or library.
type file struct {
	loader         string
	needs, runpath []string
}

// read parses an ELF file. It returns the zero value for any other file.
func read(path string, kind elf.Machine) (file, error) {
	f, err := os.Open(path)
	if err != nil {
		return file{}, err
	}
	defer f.Close()
	magic := make([]byte, len(elf.ELFMAG))
	if _, err := io.ReadFull(f, magic); err != nil || !bytes.Equal(magic, []byte(elf.ELFMAG)) {
		return file{}, nil //nolint:nilerr // a short read means that it is not an ELF file
	}
	e, err := elf.NewFile(f)
	if err != nil {
		return file{}, err
	}
	if e.Machine != kind {
		return file{}, fmt.Errorf("built for %s, not %s", e.Machine, kind)
	}
	if e.Section(".dynamic") == nil {
		return file{}, nil
	}
	return dynamic(e)
}

func dynamic(e *elf.File) (file, error) {
	var out file
	var err error
	for _, p := range e.Progs {
		if p.Type != elf.PT_INTERP {
			continue
		}
		name, err := io.ReadAll(p.Open())
		if err != nil {
			return file{}, err
		}
		out.loader = string(bytes.TrimRight(name, "\x00"))
	}
	out.needs, err = e.ImportedLibraries()
	if err != nil {
		return file{}, err
	}
	for _, tag := range []elf.DynTag{elf.DT_RUNPATH, elf.DT_RPATH} {
		paths, err := e.DynString(tag)
		if err != nil {
			return file{}, err
		}
		for _, p := range paths {
			out.runpath = append(out.runpath, strings.Split(p, ":")...)
		}
	}
	return out, nil
}
