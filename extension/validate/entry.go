package validate

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"unicode"
)

// Entry is a file, directory or link of the image.
type Entry struct {
	// Path is the name in the archive.
	Path string
	// Type is an archive/tar type flag.
	Type     byte
	Mode     fs.FileMode
	UID, GID int
	// Link is the target of a symbolic link, Data the content of a file.
	Link string
	Data []byte
}

// Read reads the entries of an uncompressed tar stream.
func Read(r io.Reader) ([]Entry, error) {
	var out []Entry
	for archive := tar.NewReader(r); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return out, nil
		}
		if err != nil {
			return nil, fmt.Errorf("read the extension's content: %w", err)
		}
		data, err := io.ReadAll(archive)
		if err != nil {
			return nil, fmt.Errorf("read %s of the extension: %w", header.Name, err)
		}
		out = append(out, Entry{
			Path: header.Name, Type: header.Typeflag, Mode: header.FileInfo().Mode(),
			UID: header.Uid, GID: header.Gid, Link: header.Linkname, Data: data,
		})
	}
}

// entry runs the checks that need only the entry itself.
func (c *checker) entry(e Entry) {
	name := strings.TrimSuffix(e.Path, "/")
	if reason := badName(name); reason != "" {
		c.reject(fmt.Sprintf("%q", e.Path), "rename it", "%s", reason)
		return
	}
	if _, twice := c.files[name]; twice {
		c.reject(name, "keep one", "duplicate entry")
		return
	}
	e.Path = name
	c.files[name] = e
	c.location(e)
	c.permissions(e)
}

// badName returns the reason why a path is invalid, or "". It allows only names that every file system and tool can
// handle.
func badName(name string) string {
	if name != path.Clean(name) || path.IsAbs(name) || name == "." {
		return "not a clean relative path"
	}
	for part := range strings.SplitSeq(name, "/") {
		switch {
		case part == "..":
			return "the path escapes the image"
		case strings.HasPrefix(part, ".wh."):
			return "a whiteout entry would remove a file"
		case len(part) > 255:
			return "a name has more than 255 bytes"
		case strings.ContainsFunc(part, invalidRune):
			return "a name has characters other than printable ASCII, or a space"
		}
	}
	return ""
}

func invalidRune(r rune) bool {
	return r > unicode.MaxASCII || !unicode.IsGraphic(r) || unicode.IsSpace(r)
}

// location checks that the entry's path is allowed for this kind of extension.
func (c *checker) location(e Entry) {
	if e.Path == manifestFile || e.Path == c.specFile() || e.Path == c.sbomFile() {
		return
	}
	above := []string{c.root(), c.specFile(), c.sbomFile(), udevRules}
	if c.Kernel != "" {
		above = append(above, c.extras())
	}
	if e.Type == tar.TypeDir && slices.ContainsFunc(above, func(p string) bool { return within(e.Path, p) }) {
		return
	}
	inside := within(c.root(), e.Path) || c.ruleFile(e.Path) || c.Kernel != "" && within(c.extras(), e.Path)
	if !inside {
		c.reject(e.Path, "put it below "+c.root(), "path not allowed in an extension")
	}
}

// within reports whether name is dir or below it: /usr/localfoo is not within
// /usr/local.
func within(dir, name string) bool { return name == dir || strings.HasPrefix(name, dir+"/") }

// permissions checks that the entry is world-readable and writable only by root.
func (c *checker) permissions(e Entry) {
	if e.UID != 0 || e.GID != 0 {
		c.reject(e.Path, "change the owner to root", "owned by %d:%d", e.UID, e.GID)
	}
	switch e.Type {
	case tar.TypeDir:
		if mode := e.Mode &^ fs.ModeDir; mode != 0o755 {
			c.reject(e.Path, "use 0755", "a directory has mode %v", e.Mode)
		}
	case tar.TypeReg:
		if e.Mode != 0o644 && e.Mode != 0o755 {
			c.reject(e.Path, "use 0644 or 0755", "a file has mode %v", e.Mode)
		}
	case tar.TypeSymlink:
	default:
		c.reject(e.Path, "use files, directories and symbolic links", "unsupported file type %q", e.Type)
	}
}

// layout checks that the required files and directories exist, and that every entry's parent is a directory with its
// own entry. Talos would otherwise choose the directory's mode.
func (c *checker) layout() {
	for _, path := range []string{manifestFile, c.specFile(), c.sbomFile()} {
		if e, found := c.files[path]; !found || e.Type != tar.TypeReg {
			c.reject(path, "add it", "the file is missing")
		}
	}
	for _, path := range []string{rootfs, c.root()} {
		if e, found := c.files[path]; !found || e.Type != tar.TypeDir {
			c.reject(path, "add it", "the directory is missing")
		}
	}
	for _, name := range c.sorted() {
		parent := path.Dir(name)
		if parent == "." {
			continue
		}
		if e, found := c.files[parent]; !found || e.Type != tar.TypeDir {
			c.reject(name, "add a directory entry for "+parent, "the parent is missing or not a directory")
		}
	}
}

func (c *checker) sorted() []string {
	out := make([]string, 0, len(c.files))
	for name := range c.files {
		out = append(out, name)
	}
	slices.Sort(out)
	return out
}
