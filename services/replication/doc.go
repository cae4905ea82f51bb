// Package replication manages the replicated block device that holds the MooseFS metadata: a DRBD resource called
// "meta", minor 0, with internal metadata, on one device of each metadata node. It does not interpret the device's
// content. This package has the replica policy and the controllers; package drbd drives DRBD 8.4 and 9.
//
// # Fencing
//
// DRBD's protocol C acknowledges a write when both replicas have it. With `fencing resource-and-stonith`, DRBD 8.4
// suspends I/O when it loses the peer, and runs the fence-peer handler named by the module parameter usermode_helper
// (package handler). The handler asks antlerd (HandlerServer), which asks the Raft quorum. I/O resumes only after the
// quorum has recorded that the peer is outdated, so a lone replica cannot write without a quorum. DRBD 9 suspends I/O
// through its quorum option instead, and runs no handler (drbd/drbd9.go).
//
// # Safety invariants
//
//   - A device that is neither blank nor this node's replica is never written to (inspect.go).
//   - A replica is created only with the quorum's recorded consent. A marker file on this node records the creation
//     before the first byte is written, so an interrupted creation is recognized after a crash (create in steps.go).
//   - The initial resync is skipped only while both replicas are zeroed and nothing has ever been served. They then
//     reconnect once, so that neither acts on a stale state message from the other (skipInitialSync in steps.go).
//   - No epoch starts while a peer that the quorum considers up to date is connected but does not receive writes
//     (unmirrored in plan.go).
//   - A split brain is resolved only by an operator's decision that the quorum has recorded. Until then DRBD stays
//     StandAlone and the status reports it. The discarded side's metadata is saved first.
//   - The resource is never taken down while the kernel waits for the fence-peer handler: the handler's exit would
//     crash the kernel (drbd/helper_thread.go).
//   - antlerd resumes I/O on DRBD 8.4 before it answers the handler. Resuming through the handler's exit code can
//     crash the node or make the replicas diverge (drbd/drbd84.go).
//   - A primary that has lost or detached its disk never outdates its peer, because the peer must take over.
//   - After an online verify, antlerd never triggers a resync from a replica that may be the faulty one (verify.go).
//   - A restart of antlerd never takes down a running primary.
//   - Without the quorum's commit, the handler never exits with a code that lets DRBD resume writes. 5 ("unreachable")
//     and 7 ("fenced") are such codes; a refusal is 1.
//
// # Controllers
//
// SpecController computes the desired state (ReplicaSpec). ReplicaController reconciles the replica with it and
// reports the result (ReplicaStatus). It is a loop around the pure function nextStep (plan.go), which chooses one step
// from the spec and the kernel's state. The step runs concurrently with the loop, because a promotion may wait for the
// quorum while kernel events keep arriving.
package replication
