// Package authority decides, through Raft, which node may run mfsmaster, and enforces that decision on each node. The
// rest of antlerd asks it one question: may this node serve now?
//
// This package has lease renewal (renew.go), the leader's loop (leader.go), early elections (campaign.go, election.go),
// timing profiles (profile.go), Raft membership (bootstrap.go, voters.go,
// replace_store.go), the node's side of the self-fencing guard (guard.go), and the status, report and holder
// controllers. The subpackages are:
//
//   - fsm: the replicated state, its commands and their rejections.
//   - lease: the lease rules and the leader's decision.
//   - consensus: the store and transport for hashicorp/raft.
//
// # The replicated state
//
// The state has the epoch, its holder, and the replicas that have every acknowledged write (UpToDate). An epoch is a
// fencing token: each change of holder starts a new one, and a command that names an old one is rejected. Only a
// replica in UpToDate is granted an epoch, and only the holder of the current epoch may remove its peer from UpToDate
// or add it back.
//
// # Two layers of safety
//
// Writes are protected without any clock. When DRBD loses its peer, it freezes I/O until its fence handler has
// committed Authority.Outdate. So a write is acknowledged only if it is on both replicas, or if the quorum has recorded
// that the other replica lacks it and must not serve.
//
// A lease protects serving as a whole: reads, and clients that would otherwise wait on a frozen master. The holder
// counts from when it sent the last renewal that was answered, and the leader from when it answered. The leader waits
// longer than the lease plus the time that a node needs to stop. When the lease expires, mfsmaster pauses by itself, and
// a renewal of the same epoch resumes it. Once another grant is possible, the node kills it with SIGKILL and demotes. If
// the kill does not succeed in time, the node self-fences (resets).
//
// The lease has one limit. A machine that was paused as a whole, such as a stopped VM, resumes with a monotonic clock
// that has not advanced. It considers its lease valid until the leader's first answer, or for one LeaseTTL at most. It
// may serve stale reads from memory in that time, but the first layer prevents it from acknowledging a write.
//
// # Lost stores
//
// A voter that loses its store and restarts as a new voter could vote twice in one term, and no longer has entries that
// it acknowledged. Two such nodes would form a quorum with no history. So each store has an incarnation, a random ID
// that is created with it. Before a node joins Raft for the first time, it queries all other voters (Hello), and each
// voter that has joined keeps a roster of the voters' incarnations. A node whose incarnation differs from its roster
// entry has lost its store. It does not vote, reports that in its status, and waits for the operator (bootstrap.go).
//
// # Scope
//
// The state is not a general-purpose store. It has only the data needed to decide which node may serve and which
// metadata may be started. It has no configuration, apart from the name of the timing profile.
package authority
