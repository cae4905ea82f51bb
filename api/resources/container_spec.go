package resources

import (
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// ContainerSpecType is the type of ContainerSpec.
const ContainerSpecType = resource.Type("ContainerSpecs.antler")

// ContainerSpec is the resource that holds a ContainerSpecSpec.
type ContainerSpec = typed.Resource[ContainerSpecSpec, ContainerSpecExtension]

// NewContainerSpec returns a ContainerSpec with the given ID and an empty spec.
func NewContainerSpec(id resource.ID) *ContainerSpec {
	return typed.NewResource[ContainerSpecSpec, ContainerSpecExtension](
		Metadata(ContainerSpecType, id), ContainerSpecSpec{})
}

// ContainerSpecExtension defines the type for COSI.
type ContainerSpecExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (ContainerSpecExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(ContainerSpecType, "containerspec")
}

// ContainerSpecSpec describes a process that should run as a containerd task. The controllers of the master, the
// chunkserver, the metalogger and the mounts each write their own. The resource ID is the container's name.
type ContainerSpecSpec struct {
	// Args is the command line. It contains no secrets.
	Args []string `yaml:"args"`
	// Env lists additional environment variables, as `NAME=value`.
	Env []string `yaml:"env,omitempty"`
	// Files maps names to files that are written below the container's `/etc` before it starts. Their contents may be
	// secret and are never shown.
	Files map[string]ContainerFile `yaml:"files,omitempty"`
	// Mounts lists the bind mounts from the host.
	Mounts []ContainerMount `yaml:"mounts,omitempty"`
	// Fuse gives the container `/dev/fuse` and `CAP_SYS_ADMIN`.
	Fuse bool `yaml:"fuse,omitempty"`
	// Capabilities lists the process's Linux capabilities, such as `CAP_SYS_NICE` or `CAP_IPC_LOCK`. Default: none.
	Capabilities []string `yaml:"capabilities,omitempty"`
	// Restart is true if the process is restarted automatically when it exits, as the chunkserver is. It is false for
	// mfsmaster, whose controller decides.
	Restart bool `yaml:"restart"`
	// Generation is a counter. Changing it restarts the process even if nothing else has changed.
	Generation uint64 `yaml:"generation,omitempty"`
	// RestartOnChange is true if a change to the spec restarts the running process. If false, as for mounts, the change
	// waits until the process exits.
	RestartOnChange bool `yaml:"restartOnChange"`
	// StopSignal is the number of the signal for a graceful stop. Default: 15 (SIGTERM).
	StopSignal int `yaml:"stopSignal,omitempty"`
	// StopTimeout is the time from the stop signal to SIGKILL, in seconds. Default: 10.
	StopTimeout int `yaml:"stopTimeout,omitempty"`
	// Stopped is true if the process must not run. A spare container is still kept ready.
	Stopped bool `yaml:"stopped,omitempty"`
	// Spare keeps an additional container created but not started, so that the next start is fast. Without
	// `spareEnv`, a spare runs nothing.
	Spare bool `yaml:"spare,omitempty"`
	// SpareEnv makes the spare run the program itself, with these additional environment variables. The program must
	// wait until it reads a byte from standard input, and then close that.
	SpareEnv []string `yaml:"spareEnv,omitempty"`
	// Nice is the scheduling priority, from -20 to 19; see sched(7). Default: 0.
	Nice int `yaml:"nice,omitempty"`
	// TimerSlack is how much the kernel may delay the process's timers. Default: 50ms.
	TimerSlack time.Duration `yaml:"timerSlack,omitempty"`
	// OOMScoreAdj is the initial OOM score adjustment, from -1000 to 1000. If it is negative, antlerd lowers the running
	// process further, below all pods: to -1000 with `fuse`, and to -998 otherwise. Default: 0.
	OOMScoreAdj int `yaml:"oomScoreAdj,omitempty"`
	// OpenFiles is the limit on open files (`RLIMIT_NOFILE`). Default: 131072.
	OpenFiles uint64 `yaml:"openFiles,omitempty"`
}

// DefaultOpenFiles covers a chunkserver's tens of thousands of open chunks and connections, and the 100,000 files that
// mfsmount requests.
const DefaultOpenFiles = 131072

// DefaultTimerSlack lets the kernel coalesce the wakeups of a process. The MooseFS daemons poll every 1 to 10 ms from
// several threads, about 1,500 times per second on an idle node. Network traffic still wakes them immediately.
const DefaultTimerSlack = 50 * time.Millisecond

// ContainerFile is a file below the container's /etc.
//
// Never rename its fields: they are part of the container digest, and a changed digest restarts MooseFS processes.
type ContainerFile struct {
	// Content is the file's content. It may be secret and is never shown.
	Content string `yaml:"-"`
	// World makes the file world-readable (mode 0644 instead of 0600), as for `passwd`, `group` and `hosts`.
	World bool `yaml:"world,omitempty"`
	// Owner is the file's UID and GID. Default: 0 (root).
	Owner int `yaml:"owner,omitempty"`
}

// ContainerMount is a bind mount from the host.
//
// Never rename its fields: they are part of the container digest, and a changed digest restarts MooseFS processes.
type ContainerMount struct {
	// Source is the path on the host.
	Source string `yaml:"source"`
	// Destination is the path in the container.
	Destination string `yaml:"destination"`
	// ReadOnly makes the mount read-only.
	ReadOnly bool `yaml:"readOnly,omitempty"`
	// Shared propagates mounts from the container to the host, as FUSE mounts require.
	Shared bool `yaml:"shared,omitempty"`
	// Slave propagates mounts below the source from the host to the container. A missing source is created.
	Slave bool `yaml:"slave,omitempty" json:",omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s ContainerSpecSpec) DeepCopy() ContainerSpecSpec {
	s.Args = append([]string(nil), s.Args...)
	s.Env = append([]string(nil), s.Env...)
	s.SpareEnv = append([]string(nil), s.SpareEnv...)
	s.Mounts = append([]ContainerMount(nil), s.Mounts...)
	s.Capabilities = append([]string(nil), s.Capabilities...)
	files := make(map[string]ContainerFile, len(s.Files))

	for name, file := range s.Files {
		files[name] = file
	}

	s.Files = files

	return s
}
