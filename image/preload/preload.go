// Package preload builds the libraries that are loaded into mfsmaster: one has it flush the changes of several clients
// at once and go on with interrupted writes, one keeps its empty tables out of memory (and mfschunkserver's), one spares it a
// wait after its start, one ends it with the node's lease. What each does, and why that is safe, is said in src.
package preload

import (
	"context"
	"debug/elf"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Where they are below the root.
const (
	GroupCommit = "usr/lib/antler/groupcommit.so"
	Tables      = "usr/lib/antler/tables.so"
	HeadStart   = "usr/lib/antler/headstart.so"
	Lease       = "usr/lib/antler/lease.so"
)

//go:embed src
var sources embed.FS

// compilers are Debian's names, which a machine has for itself as well.
var compilers = map[string]string{"arm64": "aarch64-linux-gnu-gcc", "amd64": "x86_64-linux-gnu-gcc"}

// Build returns the libraries by their paths, for an architecture in Go's words, once it has seen that the
// mfsmaster below root is what they can be loaded into. They are not linked with any libc, and take
// from the one that is there what each has.
func Build(ctx context.Context, root, arch string) (map[string][]byte, error) {
	if err := Check(filepath.Join(root, "usr/sbin/mfsmaster")); err != nil {
		return nil, err
	}
	libraries := map[string][]byte{}
	for _, path := range []string{GroupCommit, Tables, HeadStart, Lease} {
		library, err := compile(ctx, strings.TrimSuffix(filepath.Base(path), ".so"), arch)
		if err != nil {
			return nil, err
		}
		libraries[path] = library
	}
	return libraries, nil
}

// compile all that is in the directory of that name in src.
func compile(ctx context.Context, name, arch string) ([]byte, error) {
	source, err := fs.Sub(sources, "src/"+name)
	if err != nil {
		return nil, err
	}
	files, err := fs.Glob(source, "*.c")
	if err != nil {
		return nil, err
	}
	compiler, err := exec.LookPath(compilers[arch])
	if err != nil {
		return nil, fmt.Errorf("%w: run scripts/install-packages", err)
	}
	dir, err := os.MkdirTemp("", "preload")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := os.CopyFS(dir, source); err != nil {
		return nil, err
	}
	library := filepath.Join(dir, "library.so")
	cmd := exec.CommandContext(ctx, compiler, append(files, "-shared", "-fPIC", "-O2", "-Wall", "-Wextra", "-Werror",
		"-fno-builtin", "-fno-stack-protector", "-nostdlib", "-s", "-o", library)...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%s: %s: %w: %s", compiler, name, err, out)
	}
	return os.ReadFile(library)
}

// others are ways to tell somebody of a change, to make it meanwhile or to hear a request that src/groupcommit knows
// nothing of.
var others = []string{
	"pthread_create", "thrd_create", "clone", "vfork", "posix_spawn", "popen", "execve", "syscall", "fdopen",
	"send", "sendmsg", "sendmmsg", "sendfile", "sendfile64", "splice", "vmsplice", "tee",
	"pwritev", "pwritev2", "pwritev64", "pwritev64v2",
	"accept4", "readv", "recv", "recvmsg", "__read_chk", "dup2", "dup3",
}

// needed are what the libraries stand in for, without which they do nothing.
var needed = []string{"accept", "close", "fflush", "fopen64", "fsync", "listen", "memset", "poll", "read", "time", "write", "writev"}

// Check fails where mfsmaster has more threads than one, or ways out that src/groupcommit doesn't know.
func Check(mfsmaster string) error {
	file, err := elf.Open(mfsmaster)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	symbols, err := file.ImportedSymbols()
	if err != nil {
		return fmt.Errorf("read %s: %w", mfsmaster, err)
	}
	missing := slices.Clone(needed)
	for _, symbol := range symbols {
		missing = slices.DeleteFunc(missing, func(name string) bool { return name == symbol.Name })
		if slices.Contains(others, symbol.Name) {
			return fmt.Errorf("%s calls %s: see whether image/preload/src/groupcommit is still right, and correct it", mfsmaster, symbol.Name)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("%s doesn't call %s: see whether what is in image/preload/src is still right, and correct it", mfsmaster, strings.Join(missing, ", "))
	}
	return nil
}
