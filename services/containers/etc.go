package containers

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"antler/api/constants"
	"antler/api/resources"
)

// defaultFiles returns the files that every container has in /etc. MooseFS looks up its own user, and root for the
// exports.
func defaultFiles() map[string]resources.ContainerFile {
	return map[string]resources.ContainerFile{
		"passwd": {World: true, Content: fmt.Sprintf(
			"root:x:0:0:root:/:/usr/sbin/nologin\nmfs:x:%d:%d:MooseFS:/:/usr/sbin/nologin\n", constants.MFSUser, constants.MFSUser)},
		"group":         {World: true, Content: fmt.Sprintf("root:x:0:\nmfs:x:%d:\n", constants.MFSUser)},
		"nsswitch.conf": {World: true, Content: "passwd: files\ngroup: files\nhosts: files dns\n"},
		"hosts":         {World: true, Content: "127.0.0.1 localhost\n::1 localhost\n"},
	}
}

// writeEtc recreates a container's /etc from scratch. Secret files are never readable by anyone but their owner, not
// even briefly.
func writeEtc(dir string, files map[string]resources.ContainerFile) error {
	all := defaultFiles()
	maps.Copy(all, files)

	err := os.RemoveAll(dir)
	if err != nil {
		return fmt.Errorf("clear %s: %w", dir, err)
	}

	for name, file := range all {
		err = writeFile(dir, name, file)
		if err != nil {
			return err
		}
	}

	return nil
}

func writeFile(dir, name string, file resources.ContainerFile) error {
	if !filepath.IsLocal(name) || strings.HasSuffix(name, "/") {
		return fmt.Errorf("write %q to the container's /etc: not a relative file path within it", name)
	}

	path := filepath.Join(dir, name)

	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err != nil {
		return fmt.Errorf("create the directory for %s: %w", path, err)
	}

	mode := os.FileMode(0o600)
	if file.World {
		mode = 0o644
	}

	err = os.WriteFile(path, []byte(file.Content), mode)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}

	if file.Owner == 0 {
		return nil
	}

	err = os.Chown(path, file.Owner, file.Owner)
	if err != nil {
		return fmt.Errorf("chown %s to uid %d: %w", path, file.Owner, err)
	}

	return nil
}
