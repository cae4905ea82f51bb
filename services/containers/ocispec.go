package containers

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"

	specs "github.com/opencontainers/runtime-spec/specs-go"

	"antler/api/resources"
)

// Paths are the host paths that containers are built from.
type Paths struct {
	// RootFS is the read-only skeleton of mount points and usr-merge links.
	RootFS string
	// Usr is mounted at /usr. It is the host's, or that of the Talos extension.
	Usr string
	// Run is the volatile directory: Run/containers/NAME/etc, Run/log/NAME.log.
	Run string
	// CgroupFS is the cgroup v2 mount point. CgroupParent is the cgroup below it that has one child per container.
	CgroupFS     string
	CgroupParent string
	// Bundles is where containerd keeps its shims' state, in one directory per container.
	Bundles string
}

// DefaultPaths returns the paths of the appliance image.
func DefaultPaths(run string) Paths {
	return Paths{
		RootFS:       "/usr/lib/antler/rootfs",
		Usr:          "/usr",
		Run:          run,
		CgroupFS:     "/sys/fs/cgroup",
		CgroupParent: "/antler",
		Bundles:      "/run/containerd/io.containerd.runtime.v2.task/" + Namespace,
	}
}

func (p Paths) etc(id string) string    { return filepath.Join(p.Run, "containers", id, "etc") }
func (p Paths) bundle(id string) string { return filepath.Join(p.Bundles, id) }

func (p Paths) log(name string) string { return filepath.Join(p.LogDir(), name+".log") }

// LogDir returns the directory of the containers' log files.
func (p Paths) LogDir() string { return filepath.Join(p.Run, "log") }

func (p Paths) cgroup(id string) string {
	return filepath.Join(p.CgroupFS, p.CgroupParent, id)
}

// baseCapabilities let a daemon that starts as root read its configuration and then switch to its own user. The
// configuration belongs to that user so that a reload can read it too. The switch drops the capabilities.
var baseCapabilities = []string{"CAP_DAC_READ_SEARCH", "CAP_SETGID", "CAP_SETUID"}

// The device numbers of /dev/fuse, from the kernel's devices.txt.
const fuseMajor, fuseMinor = 10, 229

// ociSpec returns the complete OCI configuration of a container.
func ociSpec(id string, spec resources.ContainerSpecSpec, args []string, paths Paths) *specs.Spec {
	capabilities := slices.Concat(baseCapabilities, spec.Capabilities)
	if spec.Fuse {
		capabilities = append(capabilities, "CAP_SYS_ADMIN")
	}

	slices.Sort(capabilities)
	capabilities = slices.Compact(capabilities)

	openFiles := spec.OpenFiles
	if openFiles == 0 {
		openFiles = resources.DefaultOpenFiles
	}

	out := &specs.Spec{
		Version: "1.0.2",
		Root:    &specs.Root{Path: paths.RootFS, Readonly: true},
		// The container shares the host's network namespace, and therefore its UTS namespace too.
		Process: &specs.Process{
			Args: args,
			Cwd:  "/",
			Env:  append([]string{"PATH=/usr/sbin:/usr/bin", "LANG=C.UTF-8"}, spec.Env...),
			Capabilities: &specs.LinuxCapabilities{
				Bounding: capabilities, Effective: capabilities, Permitted: capabilities,
			},
			NoNewPrivileges: true,
			OOMScoreAdj:     &spec.OOMScoreAdj,
			Rlimits:         []specs.POSIXRlimit{{Type: "RLIMIT_NOFILE", Hard: openFiles, Soft: openFiles}},
		},
		Mounts: ociMounts(id, spec, paths),
		Linux: &specs.Linux{
			CgroupsPath:   filepath.Join(paths.CgroupParent, id),
			Namespaces:    []specs.LinuxNamespace{{Type: specs.IPCNamespace}, {Type: specs.MountNamespace}},
			MaskedPaths:   []string{"/proc/kcore", "/proc/keys", "/proc/timer_list"},
			ReadonlyPaths: []string{"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"},
			Resources: &specs.LinuxResources{
				Devices: []specs.LinuxDeviceCgroup{{Access: "rwm"}},
				Unified: map[string]string{"cpu.weight": strconv.Itoa(cpuWeight(spec.Nice))},
			},
		},
	}

	if spec.Fuse {
		addFuse(out)
	} else {
		out.Linux.Namespaces = append(out.Linux.Namespaces, specs.LinuxNamespace{Type: specs.PIDNamespace})
	}

	return out
}

// addFuse adds /dev/fuse, and lets mounts propagate to the host through the shared bind mounts.
//
// A FUSE container stays in the host's PID namespace. The kernel identifies the caller of a request by its PID in the
// mount's namespace, and mfsmount looks that PID up in /proc to find the caller's supplementary groups.
func addFuse(out *specs.Spec) {
	mode, major, minor := os.FileMode(fuseMode), int64(fuseMajor), int64(fuseMinor)

	out.Linux.RootfsPropagation = "rshared"
	out.Linux.Devices = []specs.LinuxDevice{{
		Path: "/dev/fuse", Type: "c", Major: major, Minor: minor, FileMode: &mode,
	}}
	out.Linux.Resources.Devices = append(out.Linux.Resources.Devices,
		specs.LinuxDeviceCgroup{Allow: true, Type: "c", Major: &major, Minor: &minor, Access: "rwm"})
}

const fuseMode = 0o600

// ociMounts returns the mounts in order. The empty tmpfs at /var/lib/antler precedes the bind mounts below it, because
// mount points cannot be created in the read-only skeleton.
func ociMounts(id string, spec resources.ContainerSpecSpec, paths Paths) []specs.Mount {
	restricted := []string{"nosuid", "nodev", "noexec"}

	mounts := []specs.Mount{
		{Destination: "/usr", Type: "bind", Source: paths.Usr, Options: []string{"rbind", "ro", "nosuid", "nodev"}},
		{Destination: "/etc", Type: "bind", Source: paths.etc(id), Options: []string{"bind", "ro", "nosuid", "nodev", "noexec"}},
		{Destination: "/proc", Type: "proc", Source: "proc", Options: restricted},
		{Destination: "/dev", Type: "tmpfs", Source: "tmpfs", Options: []string{"nosuid", "noexec", "mode=755", "size=64k"}},
		{Destination: "/run", Type: "tmpfs", Source: "tmpfs", Options: append(restricted, "mode=755", "size=1m")},
		{Destination: "/tmp", Type: "tmpfs", Source: "tmpfs", Options: append(restricted, "mode=1777", "size=16m")},
		{Destination: "/var/lib/antler", Type: "tmpfs", Source: "tmpfs", Options: append(restricted, "mode=755", "size=64k")},
	}

	for _, m := range spec.Mounts {
		options := []string{"rbind", "nosuid", "nodev"}

		if m.ReadOnly {
			options = append(options, "ro")
		}

		options = append(options, propagation(m))

		mounts = append(mounts, specs.Mount{Destination: m.Destination, Type: "bind", Source: m.Source, Options: options})
	}

	return mounts
}

func propagation(m resources.ContainerMount) string {
	switch {
	case m.Shared:
		return "rshared"
	case m.Slave:
		return "rslave"
	default:
		return "rprivate"
	}
}
