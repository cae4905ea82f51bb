// Package containers runs every MooseFS process as a containerd task in the namespace "antler", and reconciles each
// task with its ContainerSpec.
//
// The processes must outlive antlerd: restarting or upgrading antlerd must not break a mount or stop a chunkserver or
// the active master. Their parent is therefore containerd's shim, which also outlives containerd. At startup antlerd
// adopts the running tasks. A container label holds the digest of the spec, which shows whether the process still
// matches the desired spec.
//
// There are no images and no snapshots. A container consists of a read-only skeleton directory, a bind mount of the
// host's /usr, a private /etc, and the data paths in its spec. It therefore runs the binaries of the host's package
// manager or image, and only its data paths are persistent and writable. If mfsmaster writes an emergency dump
// anywhere else, the dump disappears with the container and cannot be mistaken for newer metadata later.
//
// Three invariants hold under any failure:
//
//   - A container never has two instances. Before each start, the cgroup /antler/NAME is verified to be empty, so this
//     holds even if containerd has lost its state.
//   - A stop always terminates: StopSignal first, then SIGKILL to the whole cgroup.
//   - Kill does not depend on containerd. It uses the cgroup and a pidfd that was opened when the task was started or
//     adopted, so it works while containerd hangs. The authority's lease relies on this for fencing.
//
// A process's exit is detected through its pidfd, within microseconds and even while containerd is down. This package
// does no health checks: detecting a stopped (SIGSTOP) or unresponsive master is the job of its prober.
//
// Controller supervises the containers through a Runtime, which Containerd implements. LogController rotates the log
// files, and TailLog reads them.
package containers
