// Package skeleton defines the empty root directory of the MooseFS containers. It has the mount points on which
// containerd mounts /usr and each process's data. The disk image and the Talos extension share it.
package skeleton

// Path is the skeleton's location, relative to the root that contains it.
const Path = "usr/lib/antler/rootfs"

// Dirs returns the skeleton's directories.
func Dirs() []string {
	return []string{"dev", "etc", "mnt", "proc", "run", "sys", "tmp", "usr", "var/lib/antler", "var/lib/mfs"}
}

// Links maps the skeleton's symbolic links to their targets. On amd64 the dynamic loader is looked up in /lib64, which
// is a separate directory.
func Links(arch string) map[string]string {
	lib64 := "usr/lib"
	if arch == "amd64" {
		lib64 = "usr/lib64"
	}
	return map[string]string{"bin": "usr/bin", "sbin": "usr/sbin", "lib": "usr/lib", "lib64": lib64}
}
