// Package preload builds the libraries that are loaded into mfsmaster with LD_PRELOAD:
//
//   - groupcommit flushes the changes of several clients together, and resumes interrupted writes.
//   - tables keeps empty tables out of memory, also in mfschunkserver.
//   - headstart skips a delay after startup.
//   - lease terminates mfsmaster when the node's lease expires.
//
// The sources in src describe each library and why it is safe.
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

// Paths of the libraries, relative to the root.
const (
	GroupCommit = "usr/lib/antler/groupcommit.so"
	Tables      = "usr/lib/antler/tables.so"
	HeadStart   = "usr/lib/antler/headstart.so"
	Lease       = "usr/lib/antler/lease.so"
)

//go:embed src
var sources embed.FS

// compilers are Debian's compiler names by architecture. A native compiler is also installed under its name.
var compilers = map[string]string{"arm64": "aarch64-linux-gnu-gcc", "amd64": "x86_64-linux-gnu-gcc"}

// Build checks that the mfsmaster below root is compatible, compiles the libraries for arch (a GOARCH value), and
// returns them by path. They are not linked against a libc, and use only symbols that every libc provides at run time.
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

// compile builds a library from the C files in src/NAME.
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

// forbiddenSymbols are functions through which mfsmaster could announce a change, make one concurrently, or receive a
// request without src/groupcommit noticing.
var forbiddenSymbols = []string{
	"pthread_create", "thrd_create", "clone", "vfork", "posix_spawn", "popen", "execve", "syscall", "fdopen",
	"send", "sendmsg", "sendmmsg", "sendfile", "sendfile64", "splice", "vmsplice", "tee",
	"pwritev", "pwritev2", "pwritev64", "pwritev64v2",
	"accept4", "readv", "recv", "recvmsg", "__read_chk", "dup2", "dup3",
}

// requiredSymbols are the functions that the libraries interpose. The libraries have no effect unless mfsmaster calls
// them.
var requiredSymbols = []string{"accept", "close", "fflush", "fopen64", "fsync", "listen", "memset", "poll", "read", "time", "write", "writev"}

// Check fails if mfsmaster may use threads or I/O functions that src/groupcommit does not intercept, or if it does not
// call the interposed functions.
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
	missing := slices.Clone(requiredSymbols)
	for _, symbol := range symbols {
		missing = slices.DeleteFunc(missing, func(name string) bool { return name == symbol.Name })
		if slices.Contains(forbiddenSymbols, symbol.Name) {
			return fmt.Errorf("%s calls %s: check that image/preload/src/groupcommit is still correct, and update it", mfsmaster, symbol.Name)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("%s does not call %s: check that the libraries in image/preload/src are still correct, and update them", mfsmaster, strings.Join(missing, ", "))
	}
	return nil
}
