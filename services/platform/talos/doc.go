// Package talos runs antlerd on a Talos node.
//
// Talos runs an extension service in its own PID namespace and sends it SIGKILL 10 s after SIGTERM. antlerd cannot run
// there: it holds a pidfd for the first process of each container, to be sure that it can kill it, and those processes
// are not visible from another PID namespace. Talos therefore runs a Service that only starts antlerd as a container
// of the node's containerd, in the host PID namespace, and forwards its log. When the Service is stopped, it leaves
// antlerd running unless the host is shutting down.
//
// The container uses the extension's root file system, on which Talos mounts a writable layer while the service runs.
// It has its own containerd namespace, because antlerd removes unknown containers from the namespace that it manages.
//
// At most one antlerd runs at a time. A Service that is stopped or killed leaves its antlerd running, and the next
// Service stops that antlerd before it starts another. The supervised processes keep running meanwhile, as on any
// node. If the configuration is rejected, the previous antlerd also keeps running, and the Service stays up to notify
// it of a host shutdown.
package talos
