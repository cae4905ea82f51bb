package validate

import (
	"archive/tar"
	"path"
	"strings"
)

// maxLinks is the kernel's limit on symbolic links in one path lookup.
const maxLinks = 40

// links checks that every symbolic link resolves within the service root.
func (c *checker) links() {
	for _, name := range c.sorted() {
		e := c.files[name]
		if e.Type != tar.TypeSymlink {
			continue
		}
		inner, found := strings.CutPrefix(name, c.root()+"/")
		if !found {
			c.reject(name, "replace it with the file", "symbolic link outside the service's root")
			continue
		}
		// In the root for the service's own containers, /usr is empty in the image. At run time it is the service's
		// /usr.
		inner = strings.TrimPrefix(inner, "usr/lib/"+c.Name+"/rootfs/")
		target := e.Link
		if !path.IsAbs(target) {
			target = path.Dir(inner) + "/" + target
		}
		if _, found := c.resolve(c.root(), target); !found {
			c.reject(name, "add the target or remove the link", "dangling link in the service's root: %s", e.Link)
		}
	}
}

// resolve follows the symbolic links in a path below root and returns the resulting path in the image. A link that
// climbs above the root would stay inside it under chroot(2), but it is a mistake, so resolve reports it as not found.
func (c *checker) resolve(root, name string) (string, bool) {
	todo, at := strings.Split(name, "/"), ""
	for budget := maxLinks; len(todo) > 0; {
		part := todo[0]
		todo = todo[1:]
		switch part {
		case "", ".":
			continue
		case "..":
			if at == "" {
				return "", false
			}
			at = strings.TrimPrefix(path.Dir("/"+at), "/")
			continue
		}
		next := path.Join(at, part)
		e, found := c.files[path.Join(root, next)]
		if !found {
			return "", false
		}
		if e.Type != tar.TypeSymlink {
			at = next
			continue
		}
		if budget--; budget < 0 {
			return "", false
		}
		if path.IsAbs(e.Link) {
			at = ""
		}
		todo = append(strings.Split(e.Link, "/"), todo...)
	}
	return path.Join(root, at), true
}
