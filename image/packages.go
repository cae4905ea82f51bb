package main

// suite is the Debian release on which the image is based.
const suite = "trixie"

// components are the archive components to use. The Raspberry Pi firmware is non-free.
const components = "main non-free-firmware"

// kernelPackage is the metapackage for a suite's newest kernel.
const kernelPackage = "linux-image-arm64"

// packages are the image's top-level packages; apt adds their dependencies. The image omits moosefs-cli (which needs
// Python), ssh, getty and dbus. image/moosefs replaces three programs of the MooseFS packages, which still provide the
// tools and the libraries.
var packages = []string{
	"base-files", "base-passwd", "netbase", "libc-bin", "coreutils", "dash", "busybox-static",
	kernelPackage, "raspi-firmware", "u-boot-rpi", "kmod", "udev", "systemd", "systemd-sysv", "systemd-timesyncd",
	"util-linux", "mount", "e2fsprogs", "iproute2",
	"containerd", "runc",
	"drbd-utils",
	"moosefs-master", "moosefs-chunkserver", "moosefs-metalogger", "moosefs-client", "fuse3",
}

// pruned are the paths and patterns (filepath.Match), relative to the root, that are removed from the base tree.
// Copyright files are kept; see pruneDoc.
var pruned = []string{
	// Files that an appliance never reads.
	"usr/share/man", "usr/share/locale", "usr/share/info", "usr/share/lintian", "usr/share/bug",
	"usr/share/bash-completion", "usr/share/zsh", "usr/share/fish", "usr/share/perl5", "usr/share/i18n",
	"usr/share/cluster", "usr/share/doc-base", "usr/share/debconf",
	"usr/share/polkit-1", "usr/share/dbus-1", "usr/share/pixmaps", "usr/share/menu", "usr/share/icons",
	"usr/include", "usr/lib/aarch64-linux-gnu/perl*", "usr/lib/aarch64-linux-gnu/gconv", "usr/share/gcc",
	"usr/lib/aarch64-linux-gnu/security", "usr/lib/locale", "usr/games",
	"var/lib/dpkg", "var/lib/apt", "var/cache", "etc/apt", "etc/dpkg", "etc/cron.d", "etc/init.d", "etc/rc?.d",
	"etc/initramfs-tools", "etc/kernel", "etc/pam.d", "etc/default", "etc/ha.d", "etc/multipath", "etc/xen",
	"etc/dbus-1", "etc/xdg", "etc/selinux", "etc/update-motd.d", "etc/profile.d", "etc/ssh",

	// Large programs that Antler does not use.
	"usr/bin/containerd-shim", "usr/bin/containerd-shim-runc-v1", "usr/bin/containerd-stress",
	"usr/lib/firmware/brcm", "usr/lib/raspi-firmware/*_*", "usr/lib/raspi-firmware/*4[cdx]*", "usr/lib/raspi-firmware/overlays",
	// Tools for raspi-firmware's maintainer scripts.
	"usr/bin/dpkg*", "usr/sbin/dpkg*", "usr/share/dpkg", "usr/lib/dpkg", "usr/bin/update-alternatives", "usr/sbin/start-stop-daemon",
	"usr/bin/tar", "usr/sbin/tarcat", "usr/sbin/rmt*", "etc/alternatives", "etc/logrotate.d",
	"etc/initramfs", "usr/sbin/mkfs.*fat", "usr/sbin/mkfs.msdos", "usr/sbin/fatlabel",
	"usr/lib/drbd/drbdadm-83", "usr/lib/drbd/drbdsetup-83", "usr/lib/drbd/*.sh", "usr/lib/drbd/scripts",
	"usr/lib/drbd/rhcs_fence", "usr/lib/ocf", "usr/sbin/drbdmon",
	"usr/sbin/tc", "usr/sbin/devlink", "usr/sbin/rdma", "usr/sbin/dcb", "usr/sbin/vdpa", "usr/sbin/tipc", "usr/lib/tc",
	"usr/sbin/update-passwd", "usr/bin/systemd-nspawn",

	// Prevent anything from starting implicitly: remove generators and the packages' own service units. Only the udev
	// rules listed below remain (see also rootfs.go).
	"usr/lib/tmpfiles.d", "usr/lib/modules-load.d", "etc/modules-load.d",
	"usr/lib/systemd/system-generators", "usr/lib/systemd/user-generators", "usr/lib/systemd/user",
	"usr/lib/systemd/system/moosefs*", "usr/lib/systemd/system/drbd*", "usr/lib/systemd/system/containerd.service",
	"usr/lib/systemd/system/*.timer", "usr/lib/systemd/system/ocfs2*", "usr/lib/systemd/system/mnt-mfs*",
	"etc/systemd/system", "etc/systemd/user", "etc/fstab",
	// 12 MB of vendor names. udev reads only the compiled database, which a maintainer script builds, so the source is
	// useless here.
	"usr/lib/udev/hwdb.d",

	// Device trees other than the Raspberry Pi's, and the files for Debian's own initrd.
	"usr/lib/linux-image-*/[^b]*", "usr/lib/linux-image-*/bitmain", "usr/lib/klibc", "usr/share/initramfs-tools",

	// Kernel modules that a small server does not need.
	"usr/lib/modules/*/kernel/sound",
	"usr/lib/modules/*/kernel/drivers/gpu", "usr/lib/modules/*/kernel/drivers/media",
	"usr/lib/modules/*/kernel/drivers/net/wireless", "usr/lib/modules/*/kernel/drivers/bluetooth",
	"usr/lib/modules/*/kernel/drivers/staging", "usr/lib/modules/*/kernel/drivers/iio",
	// The interface to the Raspberry Pi's GPU, which was in staging before 6.18.
	"usr/lib/modules/*/kernel/drivers/platform/raspberrypi",
	"usr/lib/modules/*/kernel/drivers/infiniband", "usr/lib/modules/*/kernel/drivers/isdn",
	"usr/lib/modules/*/kernel/drivers/video", "usr/lib/modules/*/kernel/drivers/accel",
	"usr/lib/modules/*/kernel/drivers/input/[jt]*", "usr/lib/modules/*/kernel/drivers/soundwire",
	"usr/lib/modules/*/kernel/drivers/net/can", "usr/lib/modules/*/kernel/drivers/nfc",
	"usr/lib/modules/*/kernel/net/bluetooth", "usr/lib/modules/*/kernel/net/mac80211",
	"usr/lib/modules/*/kernel/net/wireless", "usr/lib/modules/*/kernel/net/nfc", "usr/lib/modules/*/kernel/net/can",
	"usr/lib/modules/*/kernel/net/6lowpan", "usr/lib/modules/*/kernel/net/ieee802154", "usr/lib/modules/*/kernel/net/mac802154",
	"boot/System.map*",
}

// keptUdevRules are the rules that a server with disks and network cards needs. 65-drbd.rules is omitted because it
// opens the DRBD device, which only antlerd may do.
var keptUdevRules = []string{
	"50-udev-default.rules", "60-block.rules", "60-persistent-storage.rules", "60-serial.rules",
	"75-net-description.rules", "80-drivers.rules", "80-net-setup-link.rules", "99-systemd.rules",
}

// keptWants are the units in Debian's *.target.wants that stay enabled. Each unit costs 0.25 s on an emulated board.
// image/init replaces the other units that are needed (mounts, directories, sysctl).
var keptWants = []string{
	"systemd-journald-dev-log.socket", "systemd-journald.socket", "systemd-udevd-control.socket", "systemd-udevd-kernel.socket",
	"systemd-journald.service", "systemd-udev-trigger.service", "systemd-udevd.service",
}
