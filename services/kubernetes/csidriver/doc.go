// Package csidriver implements the CSI driver that provides Kubernetes persistent volumes on the cluster's MooseFS.
// antlerd itself is the driver and registers with kubelet, so the nodes run no sidecars and no driver pods.
//
// # Where the services run
//
// Only the active node executes ControllerServer calls. Antler's API server forwards them to the holder of the epoch
// (services/server), and each call checks the lease again before it changes anything. Two controller services are
// therefore never active at once, and Kubernetes leader election is not involved. NodeServer and IdentityServer run on
// every node. All services are registered on antlerd's gRPC server; the socket that kubelet uses is an additional
// listener of that server, accessible only to root.
//
// # Handles
//
// A volume handle is NAME:ID, where ID is a UUID that never changes: a volume that is recreated with the same name has
// a different handle. Handles, names and paths are untrusted input. The driver parses them completely before it acts,
// and a parsed name is a single path component from a restricted alphabet. services/volume opens nothing else.
//
// # Mounts
//
// A pod gets a bind mount of the volume's directory from the node-wide mount, which is a containerd task and survives
// antlerd restarts. Before each bind mount, the node checks that the mount is MooseFS, that its session is alive, and
// that the directory carries the volume's marker. It binds the open directory that it checked, not the path. A missing
// mount is an error.
//
// If the StorageClass requests it (MountMode), the bind mount comes from a per-volume mount instead, which package
// moosefs creates and checks. The marker is still read through the node-wide mount, because it is stored above the
// data directory.
//
// # Attachments
//
// The driver does not use the Kubernetes attach operation. Instead, a node records an attachment (volume.Use) when it
// stages a volume and removes it when it unstages the volume. Attachments are stored in the volume's marker, so they
// survive a failover of mfsmaster. A second node cannot stage a single-node volume.
package csidriver
