package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"antler/api/constants"
)

var (
	// volatileTrees are in memory, or are emptied by the system.
	volatileTrees = []string{"/dev", "/proc", "/sys", "/run", "/tmp", "/var/run", "/var/lock", "/var/tmp", "/system"}
	// systemTrees belong to the operating system or to another program, with everything below them.
	systemTrees = []string{
		"/bin", "/boot", "/etc", "/lib", "/lib64", "/sbin", "/usr/bin", "/usr/include", "/usr/lib", "/usr/lib64", "/usr/libexec",
		"/usr/sbin", "/usr/share", "/usr/local/bin", "/usr/local/etc", "/usr/local/lib", "/usr/local/sbin",
		"/var/lib/containerd", "/var/lib/docker", "/var/lib/dpkg", "/var/lib/etcd", "/var/lib/rancher", "/var/lib/systemd", DefaultKubeletDir,
		constants.StateDir + "/raft", constants.StateDir + "/metalogger", constants.VolumeMountDir,
	}
	// sharedDirs may contain a chunk store, but must not be one: antlerd makes MooseFS's user the owner of a store.
	sharedDirs = []string{
		"/home", "/opt", "/root", "/usr", "/usr/local", "/usr/local/share", "/var", "/var/cache", "/var/lib", "/var/local", "/var/log", "/var/spool",
	}

	memoryDevice = regexp.MustCompile(`^/dev/(shm(/.*)?|z?ram\d+(p\d+)?)$`)
	notDisk      = regexp.MustCompile(`^/dev/(null|zero|full|u?random|mem|console|tty.*|std(in|out|err)|(fd|pts)/.*|mapper|disk(/by-[a-z]+)?)$`)
	systemDevice = regexp.MustCompile(`^/dev/(root|disk/by-partlabel/antler-(boot|root-a|root-b|state)|disk/by-label/ANTLER)$`)
)

// isWithin reports whether path is dir or is below it.
func isWithin(path, dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }

func isWithinAny(path string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return isWithin(path, dir) })
}

func (c *Config) checkPaths(p *Problems, onImage bool) {
	checkDevice(p, "node.replica.device", c.Node.Replica.Device)

	if dir := c.Node.Replica.Path; dir != "" {
		checkDirectory(p, "node.replica.path", dir, constants.ReplicaDir, onImage)
	}

	for i, store := range c.Node.Chunks {
		at := index("node.chunks", i)

		switch {
		case store.Device != "":
			checkDevice(p, at+".device", store.Device)
		case isDevice(store.Path) && !memoryDevice.MatchString(store.Path):
			p.add(at+".path", store.Path+" names a device; as a directory, it would keep the chunks in memory", "write device: instead of path:")
		case slices.Contains(sharedDirs, store.Path):
			p.add(at+".path", store.Path+" is a system directory, and MooseFS would become its owner", "use a directory of its own, such as "+constants.ChunksDir)
		default:
			checkDirectory(p, at+".path", store.Path, constants.ChunksDir, onImage)
		}
	}

	if backup := c.Cluster.Metadata.Backup; backup.Enabled() {
		checkDirectory(p, "cluster.metadata.backup.directory", backup.Dir(), DefaultBackupDir, onImage && c.Self().Has(RoleMetadata))
	}

	if dir := c.Cluster.Kubernetes.KubeletDir; isWithinAny(dir, []string{"/dev", "/proc", "/sys"}) {
		p.add("cluster.kubernetes.kubeletDir", dir+" belongs to the kernel", "use kubelet's --root-dir, for example "+DefaultKubeletDir)
	}
}

// checkDirectory checks a directory in which the node keeps data.
func checkDirectory(p *Problems, path, dir, usual string, onImage bool) {
	switch {
	case isWithinAny(dir, volatileTrees):
		p.add(path, dir+" is in memory or is temporary, so its data would be lost at a reboot", "use a directory on a disk, such as "+usual)
	case isWithinAny(dir, systemTrees):
		p.add(path, dir+" belongs to the system or to another service", "use a directory of its own, such as "+usual)
	case onImage && !isWithin(dir, "/var"):
		p.add(path, dir+" is read-only on the appliance image", fmt.Sprintf("use a directory below /var, such as %s", usual))
	}
}

func checkDevice(p *Problems, path, device string) {
	const hint = "use a disk or partition that nothing else uses, such as /dev/disk/by-id/..."

	switch {
	case memoryDevice.MatchString(device):
		p.add(path, device+" is in memory, so its data would be lost at a reboot", hint)
	case notDisk.MatchString(device):
		p.add(path, device+" is not a disk", hint)
	case systemDevice.MatchString(device):
		p.add(path, device+" holds the node's own system", hint)
	}
}
