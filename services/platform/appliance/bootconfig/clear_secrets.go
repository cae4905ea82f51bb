package bootconfig

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"antler/api/config"
)

// clearSecrets removes the secrets from the boot partition and records in StatusFile that the configuration was
// applied. It renames the file, writes a copy without secrets, then overwrites and removes the original. Flash memory
// may still hold a copy that only its controller can reach, so a card that has held secrets should not be given away.
func clearSecrets(boot Partition, raw []byte, cfg *config.Config, note string) error {
	stripped, found, err := stripSecrets(raw)
	if err != nil {
		return err
	}

	at := func(name string) string { return filepath.Join(boot.Dir(), name) }

	if found {
		err = boot.MakeWritable()
		if err != nil {
			return fmt.Errorf("remove secrets from the boot partition: %w", err)
		}

		err = os.Rename(at(File), at(originalFile))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove secrets from the boot partition: %w", err)
		}

		err = replaceFile(at(File), stripped)
		if err != nil {
			return fmt.Errorf("write %s without its secrets: %w", File, err)
		}
	}

	err = wipe(boot, at(originalFile))
	if err != nil {
		return fmt.Errorf("remove secrets from the boot partition: %w", err)
	}

	if note != "" {
		note = "\nNote: " + note + "\n"
	}

	commentErr := checkComments(stripped, cfg)
	if commentErr != nil {
		note += "\nNote: " + commentErr.Error() + "\n"
	}

	return errors.Join(commentErr, writeStatus(boot, fmt.Sprintf("%s was applied: this is node %s of cluster %s.\n\n"+
		"Its secrets were moved to the node and replaced in the file by %q.\n"+
		"To change the configuration, leave those lines as they are, edit the others, and reboot the node.\n",
		File, cfg.Node.Name, cfg.Cluster.Name, SecretPlaceholder)+note))
}

// wipe overwrites a file in place and then removes it. Otherwise any undelete tool could recover it from the FAT file
// system.
func wipe(boot Partition, path string) error {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	if err != nil {
		return err
	}

	file.Close()

	err = boot.MakeWritable()
	if err != nil {
		return err
	}

	file, err = os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()

	info, err := file.Stat()
	if err != nil {
		return err
	}

	_, err = file.Write(make([]byte, info.Size()))
	if err == nil {
		err = file.Sync()
	}

	if err != nil {
		return err
	}

	return os.Remove(path)
}

// replaceFile replaces a file atomically: after a power cut, it has either the old or the new content.
func replaceFile(path string, content []byte) error {
	file, err := os.CreateTemp(filepath.Dir(path), "antler-new-")
	if err != nil {
		return err
	}

	_, err = file.Write(content)
	if err == nil {
		err = file.Sync()
	}

	err = errors.Join(err, file.Close())
	if err == nil {
		err = os.Rename(file.Name(), path)
	}

	if err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}

	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()

	return dir.Sync()
}
