package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"antler/image/layout"
)

const (
	// bootMount is the temporary mount point of the boot partition.
	bootMount      = "/tmp/boot"
	bootMountFlags = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC | unix.MS_NOATIME
)

// withBootPartition calls do with the boot partition mounted. The operator can read and write that partition on any
// computer, and it is the only place where a headless node can report a boot failure.
func withBootPartition(boot string, flags uintptr, do func(dir string) error) error {
	if err := os.MkdirAll(bootMount, 0o700); err != nil {
		return err
	}
	if err := mount(boot, bootMount, "vfat", bootMountFlags|flags, "umask=0077"); err != nil {
		return err
	}
	return errors.Join(do(bootMount), unix.Unmount(bootMount, 0))
}

// resetState wipes the state partition if the operator requested a reset with a file on the boot partition.
func resetState(boot, state string) error {
	request := ""
	err := withBootPartition(boot, unix.MS_RDONLY, func(dir string) error {
		request = resetFile(dir)
		return nil
	})
	if err != nil {
		// A normal boot does not need the boot partition, so continue.
		fmt.Fprintln(os.Stderr, "antler init: cannot check for a reset request:", err)
	}
	if request == "" {
		return nil
	}
	return withBootPartition(boot, 0, func(dir string) error { return applyReset(dir, request, func() error { return wipe(state) }) })
}

// resetNames are the accepted names of a reset request. Some operating systems hide the extension and append another
// one. The last name is the node's own marker for a reset in progress.
var resetNames = []string{layout.ResetFile, "antler-reset", "antler-reset.txt.txt", "antler-resetting.txt"}

// refusedFile explains why a reset request was refused.
const refusedFile = "antler-reset-refused.txt"

// resetFile returns the name of the reset request in dir, or "" if there is none.
func resetFile(dir string) string {
	for _, name := range resetNames {
		if info, err := os.Stat(filepath.Join(dir, name)); err == nil && info.Mode().IsRegular() {
			return name
		}
	}
	return ""
}

// applyReset carries out a reset request. Renaming the request before the wipe proves that the card is writable;
// otherwise the node would reset on every boot. The request is removed last, so that a reset interrupted by a power
// cut is retried.
func applyReset(dir, request string, wipeState func() error) error {
	if err := checkSecrets(dir); err != nil {
		fmt.Fprintln(os.Stderr, "antler init: refusing to wipe the state partition:", err)
		text := fmt.Sprintf("Nothing was emptied: %v\n", err)
		return errors.Join(os.WriteFile(filepath.Join(dir, refusedFile), []byte(text), 0o600), os.Remove(filepath.Join(dir, request)))
	}
	inProgress := filepath.Join(dir, resetNames[len(resetNames)-1])
	if err := os.Rename(filepath.Join(dir, request), inProgress); err != nil {
		return err
	}
	unix.Sync()
	fmt.Fprintln(os.Stderr, "antler init: wiping the state partition as requested by", request)
	if err := wipeState(); err != nil {
		return err
	}
	return os.Remove(inProgress)
}

// checkSecrets fails if the node has moved its secrets from the card to the state partition, where a reset would
// destroy them.
func checkSecrets(dir string) error {
	text, err := os.ReadFile(filepath.Join(dir, layout.ConfigFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // no configuration is needed to decommission a card
	}
	if err == nil && bytes.Contains(text, []byte(layout.SecretPlaceholder)) {
		err = fmt.Errorf("the secrets of %s exist only on the node and would be lost: replace the file with the one that "+
			"`antlerctl gen config` generated for this node, or remove it, and request the reset again", layout.ConfigFile)
	}
	return err
}

// wipe makes a partition blank (see classify). It discards all blocks if the device supports that; otherwise old data
// remains until it is overwritten.
func wipe(device string) error {
	f, err := os.OpenFile(device, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if size, err := f.Seek(0, 2); err == nil {
		discard(f, uint64(size))
	}
	if _, err := f.WriteAt(make([]byte, headSize), 0); err != nil {
		return fmt.Errorf("wipe %s: %w", device, err)
	}
	return f.Sync()
}

// reportBootFailure writes the cause of a boot failure and the recovery steps to the boot partition. The node reboots
// in a loop, so the file is written only if its text changes.
func reportBootFailure(boot string, reason error) {
	text := fmt.Sprintf("This node does not start: %v\n\n"+
		"The state partition (%s) on the boot device is unusable. To reset the node and discard its state,\n"+
		"put an empty file named %s here, together with the node's %s as\n"+
		"`antlerctl gen config` generated it, and reboot the node. Chunk disks are reused. A disk with a metadata replica\n"+
		"is rejected until it has been wiped on another machine. See `antlerctl node replace` for the steps on the other\n"+
		"nodes.\n", reason, layout.State, layout.ResetFile, layout.ConfigFile)
	path := filepath.Join(bootMount, layout.StatusFile)
	var last []byte
	err := withBootPartition(boot, unix.MS_RDONLY, func(string) error {
		last, _ = os.ReadFile(path) // the file may not exist yet
		return nil
	})
	if err == nil && string(last) != text {
		err = withBootPartition(boot, 0, func(string) error { return os.WriteFile(path, []byte(text), 0o600) })
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "antler init: cannot write the status file to the boot partition:", err)
	}
}
