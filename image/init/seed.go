package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// mfsUID is the UID and GID of the MooseFS user, as in the image's passwd. It must never change, because every state
// partition stores it.
const mfsUID = 942

// node is a directory or symbolic link to create.
type node struct {
	name  string
	mode  fs.FileMode
	owner int
	link  string // target, if the node is a symbolic link
}

// stateNodes returns the entries that the system expects in /var, which is empty on the first boot. init creates them
// instead of tmpfiles.d because systemd-tmpfiles and systemd-sysctl together take 1.7 s to start on an emulated board.
func stateNodes() []node {
	return []node{
		{name: "cache", mode: 0o755},
		{name: "lib", mode: 0o755},
		{name: "lib/antler", mode: 0o755},
		{name: "lib/antler/etc", mode: 0o700},
		{name: "lib/cni", mode: 0o755},
		{name: "lib/cni/etc", mode: 0o755}, // /etc/cni
		{name: "lib/containerd", mode: 0o711},
		{name: "lib/drbd", mode: 0o755},
		{name: "lib/rancher", mode: 0o755},
		{name: "lib/rancher/etc", mode: 0o700}, // /etc/rancher
		{name: "lib/mfs", mode: 0o750, owner: mfsUID},
		{name: "lib/systemd", mode: 0o755},
		{name: "libexec", mode: 0o755},
		{name: "libexec/kubernetes", mode: 0o755}, // /usr/libexec/kubernetes
		{name: "log", mode: 0o755},
		{name: "opt", mode: 0o755}, // /opt
		{name: "tmp", mode: 0o777 | fs.ModeSticky},
		{name: "run", link: "../run"},
		{name: "lock", link: "../run/lock"},
	}
}

// runNodes returns the entries for /run, which is empty on every boot.
func runNodes() []node {
	return []node{
		{name: "antler", mode: 0o755},
		{name: "antler/log", mode: 0o750},
		{name: "drbd", mode: 0o755},
		{name: "lock", mode: 0o777 | fs.ModeSticky},
	}
}

// seed creates the missing nodes below dir and leaves existing ones unchanged.
func seed(dir string, nodes func() []node) error {
	for _, n := range nodes() {
		path := filepath.Join(dir, n.name)
		if _, err := os.Lstat(path); err == nil {
			continue
		}
		if err := n.make(path); err != nil {
			return fmt.Errorf("seed %s: %w", dir, err)
		}
	}
	return nil
}

func (n node) make(path string) error {
	if n.link != "" {
		return os.Symlink(n.link, path)
	}
	if err := os.Mkdir(path, 0o700); err != nil {
		return err
	}
	if n.owner != 0 {
		if err := os.Chown(path, n.owner, n.owner); err != nil {
			return err
		}
	}
	return os.Chmod(path, n.mode) // Mkdir's mode is subject to the umask
}

// setSysctls applies a sysctl.d file. It logs and skips keys that the kernel lacks, rather than failing the boot.
func setSysctls(file, proc string) error {
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSpace(line)
		key, value, ok := strings.Cut(line, "=")
		if !ok || strings.HasPrefix(line, "#") {
			continue
		}
		path := filepath.Join(proc, strings.ReplaceAll(strings.TrimSpace(key), ".", "/"))
		if err := os.WriteFile(path, []byte(strings.TrimSpace(value)), 0o644); err != nil {
			fmt.Fprintln(os.Stderr, "antler init: sysctl:", err)
		}
	}
	return nil
}
