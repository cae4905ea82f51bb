package talos

import (
	"github.com/containerd/containerd/v2/pkg/cap"
	specs "github.com/opencontainers/runtime-spec/specs-go"

	"antler/api/constants"
	"antler/services/containers"
)

const (
	// Root is the extension's root file system on the host. Talos names it after the service.
	Root = "/usr/local/lib/containers/antler"
	// Helper is the host path of DRBD's fence-peer handler. The kernel resolves usermode helpers in the immutable root
	// file system, which is not mounted noexec.
	Helper = Root + "/usr/bin/antler-fence"
	// configDir is the host directory that antlerd's container mounts for its configuration.
	configDir = constants.RunDir + "/etc"
	// ConfigPath is the host path of the configuration with which antlerd was last started.
	ConfigPath = configDir + "/config.yaml"
)

// Paths returns the container paths on a Talos node.
func Paths() containers.Paths {
	paths := containers.DefaultPaths(constants.RunDir)
	paths.RootFS, paths.Usr = Root+paths.RootFS, Root+paths.Usr

	return paths
}

// droppedCapabilities are the capabilities that Talos grants to no process. runc refuses to start a container that
// requests them.
var droppedCapabilities = map[string]bool{"CAP_SYS_BOOT": true, "CAP_SYS_MODULE": true}

// oomScore makes the OOM killer choose the supervised processes before antlerd, as on the appliance.
const oomScore = -999

// openFiles is antlerd's RLIMIT_NOFILE.
const openFiles = 1 << 20

// priority is antlerd's nice value: lease renewal has deadlines of tenths of a second. A nice value applies only
// within a cgroup, so cpuWeight raises antlerd's cgroup above the others, which have about 100.
const (
	priority  = -20
	cpuWeight = "200"
)

// Spec returns the OCI spec of antlerd's container with the given ID. The container shares the host's processes,
// network, devices and mounts, and its mounts below the state directory propagate to the host. With Talos 1.14's
// workload isolation, the processes and mounts are those of containerd's sandbox.
func Spec(id string, args []string, kubelet string) *specs.Spec {
	var capabilities []string

	for _, name := range cap.Known() {
		if !droppedCapabilities[name] {
			capabilities = append(capabilities, name)
		}
	}

	score := oomScore

	return &specs.Spec{
		Version: "1.0.2",
		Root:    &specs.Root{Path: Root, Readonly: true},
		Process: &specs.Process{
			Args: args,
			Cwd:  "/",
			Env:  []string{"PATH=/usr/sbin:/usr/bin", "LC_ALL=C"},
			Capabilities: &specs.LinuxCapabilities{
				Bounding: capabilities, Effective: capabilities, Permitted: capabilities,
			},
			OOMScoreAdj: &score,
			Rlimits:     []specs.POSIXRlimit{{Type: "RLIMIT_NOFILE", Hard: openFiles, Soft: openFiles}},
			Scheduler:   &specs.Scheduler{Policy: specs.SchedOther, Nice: priority},
		},
		Mounts: mounts(kubelet),
		Linux: &specs.Linux{
			CgroupsPath: "/" + id,
			// Only the mount namespace is separate, and its mounts are shared.
			Namespaces:        []specs.LinuxNamespace{{Type: specs.MountNamespace}},
			RootfsPropagation: "rshared",
			Resources: &specs.LinuxResources{
				Devices: []specs.LinuxDeviceCgroup{{Allow: true, Access: "rwm"}},
				Unified: map[string]string{"cpu.weight": cpuWeight},
			},
		},
	}
}

func mounts(kubelet string) []specs.Mount {
	bind := func(path string, options ...string) specs.Mount {
		return specs.Mount{Destination: path, Source: path, Type: "bind", Options: append([]string{"rbind"}, options...)}
	}
	from := func(source, path string, options ...string) specs.Mount {
		m := bind(path, options...)
		m.Source = source

		return m
	}

	out := []specs.Mount{
		{Destination: "/proc", Source: "proc", Type: "proc", Options: []string{"nosuid", "nodev", "noexec"}},
		bind("/dev", "rw"),
		bind("/sys", "rw"),
		{Destination: "/tmp", Source: "tmpfs", Type: "tmpfs", Options: []string{"nosuid", "nodev", "noexec", "mode=1777", "size=16m"}},
		bind("/run/containerd", "rw"),
		bind(constants.RunDir, "rshared", "rw"),
		bind(constants.StateDir, "rshared", "rw"),
		from(configDir, "/etc/antler", "ro"),
		// drbdmeta and drbdsetup keep their locks and state there.
		from(constants.RunDir+"/drbd-lock", "/var/lock", "rw"),
		from(constants.RunDir+"/drbd-run", "/var/run/drbd", "rw"),
		bind("/usr/lib/modules", "ro"),
	}

	if kubelet != "" {
		out = append(out, bind(kubelet, "rshared", "rw"))
	}

	return out
}
