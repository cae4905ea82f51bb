package main

import (
	"antler/image/debian"
)

// suite is the Debian release that provides the programs. It is the same as in image/.
const suite = "trixie"

// packages provide the programs below. Their dependencies are downloaded too, but only the libraries that the programs
// need are copied from them.
var packages = []string{
	"moosefs-master", "moosefs-chunkserver", "moosefs-metalogger", "moosefs-client",
	"drbd-utils", "e2fsprogs", "util-linux", "dash", "coreutils", "libc6",
}

// programs are paths and patterns (filepath.Match) relative to the Debian root. Symbolic links are copied with their
// targets. Libraries are not listed, because image/libraries finds them.
var programs = []string{
	// MooseFS, including its command-line tools.
	"usr/sbin/mfs*", "usr/bin/mfs*",
	// Programs that antlerd runs. drbdadm and drbdsetup are the DRBD 9 versions, which execute the 8.4 versions if the
	// kernel has DRBD 8.4.
	"usr/sbin/drbdadm", "usr/sbin/drbdsetup", "usr/sbin/drbdmeta",
	"usr/lib/drbd/drbdadm-84", "usr/lib/drbd/drbdsetup-84",
	"usr/sbin/mkfs.ext4", "usr/sbin/e2fsck", "usr/sbin/debugfs", "usr/sbin/wipefs", "usr/bin/env",
	// The shell in which a standby container waits (package containers).
	"usr/bin/sh",
}

// excluded match programs but are omitted. They are bash scripts that only name their replacements, and the extension
// has no bash.
var excluded = []string{"usr/bin/mfscopygoal", "usr/bin/mfsgetgoal", "usr/bin/mfssetgoal", "usr/sbin/mfsmetarestore"}

// files are the data files to copy. They include the licences of all packages, because nothing records which package a
// library came from.
var files = []string{
	"etc/mke2fs.conf",
	"usr/share/doc/*/copyright",
}

// links maps the symbolic links in the service root to their targets.
func links(arch string) map[string]string {
	out := map[string]string{
		"bin": "usr/bin", "sbin": "usr/sbin", "lib": "usr/lib",
		"usr/sbin/drbdadm-84":   "../lib/drbd/drbdadm-84",
		"usr/sbin/drbdsetup-84": "../lib/drbd/drbdsetup-84",
	}
	if arch == "amd64" {
		out["lib64"] = "usr/lib64"
	}
	return out
}

// dirs are the mount points in the service root, which is read-only at run time.
var dirs = []string{"dev", "etc/antler", "proc", "run", "sys", "system", "tmp", "var/lib/antler", "var/lock", "var/run/drbd"}

func tree(arch string) debian.Tree {
	return debian.Tree{Suite: suite, Arch: arch, Packages: packages, Sources: debian.Sources(suite, "main")}
}
