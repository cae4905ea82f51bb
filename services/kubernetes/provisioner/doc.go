// Package provisioner creates, expands, modifies and deletes volumes and snapshots for Kubernetes objects. It does the
// work of CSI sidecars such as external-provisioner and external-resizer.
//
// # Where it runs
//
// The provisioner runs only on the active node, and only for the epoch in which that node is active. It does not use
// Kubernetes leader election, because the quorum has already chosen the node. Every write request to the API server
// checks the lease again just before it is sent (fencingTransport), and so does every driver call.
//
// # Recovery after an interruption
//
// All state is in the API server and in MooseFS. A claim's volume and persistent volume are named after the claim's
// UID and are created idempotently, so the next provisioner never creates a duplicate. The claim carries a finalizer
// (claimFinalizer) from before its volume is created until its persistent volume exists. A claim that is deleted in
// between therefore remains until a provisioner has deleted its volume.
//
// # Snapshots
//
// The provisioner does the work of both the snapshot-controller and the csi-snapshotter sidecar. If the cluster runs a
// snapshot-controller for another driver, both act on the same objects: they choose the same names, either may create
// the content, and the provisioner removes the finalizer that the controller leaves to the sidecar (sidecarFinalizer).
//
// # Out of scope
//
// kube-controller-manager binds claims and decides when a persistent volume is released. Persistent volumes that this
// driver did not provision are never deleted.
package provisioner
