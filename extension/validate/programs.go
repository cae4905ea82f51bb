package validate

import (
	"archive/tar"
	"bytes"
	"debug/elf"
	"path"
	"strings"
)

// program resolves an absolute path in the service root and reports whether it is an executable file.
func (c *checker) program(name string) (Entry, bool) {
	at, found := c.resolve(c.root(), strings.TrimPrefix(name, "/"))
	e := c.files[at]
	return e, found && e.Type == tar.TypeReg && e.Mode&0o111 != 0
}

// programs checks that every program matches the image's architecture and that its interpreter exists.
func (c *checker) programs() {
	for _, name := range c.sorted() {
		e := c.files[name]
		switch {
		case e.Type != tar.TypeReg:
		case bytes.HasPrefix(e.Data, []byte(elf.ELFMAG)):
			c.binary(e)
		case e.Mode&0o111 != 0:
			c.script(e)
		}
	}
}

func (c *checker) binary(e Entry) {
	file, err := elf.NewFile(bytes.NewReader(e.Data))
	if err != nil {
		c.reject(e.Path, "rebuild it", "invalid ELF file: %v", err)
		return
	}
	if want := machines()[c.Arch]; file.Machine != want {
		c.reject(e.Path, "use the build for "+c.Arch, "built for %s", file.Machine)
	}
	if loader := interpreter(file); loader != "" {
		c.requireInterpreter(e, loader)
	}
}

// script checks an executable file that is not an ELF binary.
func (c *checker) script(e Entry) {
	line, found := bytes.CutPrefix(e.Data, []byte("#!"))
	line, _, _ = bytes.Cut(line, []byte("\n"))
	words := strings.Fields(string(line))
	if !found || len(words) == 0 {
		c.reject(e.Path, "use 0644", "executable, but neither a binary nor a script")
		return
	}
	if path.Base(words[0]) == "env" && len(words) > 1 {
		c.reject(e.Path, "use the interpreter's absolute path", "the interpreter is looked up in PATH: %s", words[1])
		return
	}
	c.requireInterpreter(e, words[0])
}

func (c *checker) requireInterpreter(e Entry, program string) {
	if _, found := c.program(program); !found {
		c.reject(e.Path, "add "+program, "needs %s, which is not in the service's root", program)
	}
}

func machines() map[string]elf.Machine {
	return map[string]elf.Machine{"arm64": elf.EM_AARCH64, "amd64": elf.EM_X86_64}
}

func interpreter(file *elf.File) string {
	for _, p := range file.Progs {
		if p.Type != elf.PT_INTERP {
			continue
		}
		name := make([]byte, p.Filesz)
		if _, err := p.ReadAt(name, 0); err == nil {
			return string(bytes.TrimRight(name, "\x00"))
		}
	}
	return ""
}

// modules checks that the target kernel can load every module.
func (c *checker) modules() {
	if c.Kernel == "" {
		return
	}
	count := 0
	for _, name := range c.sorted() {
		e := c.files[name]
		if e.Type == tar.TypeDir || !within(c.extras(), name) {
			continue
		}
		count++
		if path.Ext(name) != ".ko" {
			c.reject(name, "decompress it to a .ko", "only uncompressed modules are allowed here, because Talos loads no others")
			continue
		}
		if release, err := KernelOf(e.Data); err != nil || release != c.Kernel {
			c.reject(name, "build it for "+c.Kernel, "the module is for kernel %q", release)
		}
	}
	if count == 0 {
		c.reject(c.extras(), "add them", "the modules are missing")
	}
}

// budget checks the size of the root, which is part of the initramfs and so occupies memory during boot.
func (c *checker) budget() {
	var total int64
	for _, e := range c.files {
		total += int64(len(e.Data))
	}
	if total > c.Budget {
		c.reject(rootfs, "see the size table", "%d bytes exceed the budget of %d", total, c.Budget)
	}
}

// Sizes sums the file sizes, grouped by name(path).
func Sizes(content []Entry, name func(path string) string) map[string]int64 {
	out := map[string]int64{}
	for _, e := range content {
		if len(e.Data) > 0 {
			out[name(e.Path)] += int64(len(e.Data))
		}
	}
	return out
}
