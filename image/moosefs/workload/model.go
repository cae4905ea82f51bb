package workload

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// A worker uses these names in each of these directories. They are few, so that operations often meet existing names.
var (
	directories = []string{"a", "b"}
	names       = []string{"0", "1", "2", "3", "4", "5", "6", "7"}
)

// attribute is the extended attribute that the workers set and remove.
const attribute = "user.workload"

// Node is the expected state of an inode. Directories stay empty.
type Node struct {
	Type fs.FileMode
	// Content is the data of a file or the target of a symbolic link.
	Content      string
	HasAttribute bool
}

// Model is the expected state of a worker's directory.
type Model struct {
	// Round is the subdirectory that the worker uses.
	Round string
	// Nodes maps paths below Round to inodes. Hard links share a Node.
	Nodes map[string]*Node
}

// compare returns the differences between the model and a worker's directory.
func (m Model) compare(dir string) []error {
	var errs []error
	for _, directory := range directories {
		for _, name := range names {
			path := filepath.Join(dir, m.Round, directory, name)
			want := m.Nodes[filepath.Join(directory, name)]
			got, err := read(path)
			switch {
			case want == nil && errors.Is(err, fs.ErrNotExist):
			case err != nil:
				errs = append(errs, err)
			case want == nil || *want != got:
				errs = append(errs, fmt.Errorf("%s is %+v, want %+v", path, got, want))
			}
		}
	}
	return errs
}

func read(path string) (Node, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return Node{}, err
	}
	node := Node{Type: info.Mode().Type()}
	switch node.Type {
	case fs.ModeSymlink:
		node.Content, err = os.Readlink(path)
	case 0:
		var data []byte
		if data, err = os.ReadFile(path); err != nil {
			return node, err
		}
		_, err = unix.Getxattr(path, attribute, nil)
		node.Content, node.HasAttribute = string(data), err == nil
		if errors.Is(err, unix.ENODATA) {
			err = nil
		}
	}
	return node, err
}
