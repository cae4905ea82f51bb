package main

import "antler/image/debian"

// suite is the Debian suite of the kernel and the programs. Talos requires kernel 6.15 or newer, which no Debian
// release has.
const suite = "sid"

// packages replace Talos's own builds of the same projects.
var packages = []string{
	"base-files", "libc-bin", "libc6", "linux-image-arm64",
	"containerd", "runc", "udev", "kmod", "xfsprogs", "e2fsprogs", "dosfstools", "lvm2", "util-linux", "iptables", "nftables",
}

func tree(allowExpired bool) debian.Tree {
	return debian.Tree{
		Suite: suite, Arch: "arm64", Packages: packages, Sources: debian.Sources(suite, "main"),
		AllowExpired: allowExpired,
	}
}
