// Package traffic controls the TCP traffic of MooseFS clients during a failover or a snapshot, so that they see a
// short delay instead of a long timeout or an error.
//
//   - ClientGate drops client requests with nftables while mfsmaster starts or stops.
//   - Pause drops client requests to quiesce the clients for a snapshot.
//   - Reconnector aborts stale connections to the old master, and enables fast SYN retransmission (eBPF).
//   - Disconnector aborts connections to the chunkserver of an unreachable node.
//
// # How a client reconnects
//
// This section is based on mfsclient/mastercomm.c of MooseFS 4.57.5. A client that loses its connection reconnects
// immediately, twice, with a timeout of 2 s for each attempt. It then sleeps for 2 s before it retries. A pending
// request is retried after 1 ms, and then with a backoff that grows by 0.3 s (0.3, 0.6, 0.9, ...; 10 s from the 30th
// retry). A client that is refused while no master listens therefore reconnects up to 2 s after the master is back,
// and its requests follow up to 1.5 s later.
//
// A client that does not know that its connection is dead keeps waiting on it. If the connection is aborted once the
// new master answers, the client is back within milliseconds. Reconnector does this (SOCK_DESTROY) as soon as the new
// master answers its probe. Otherwise the client hangs until a TCP retransmission reaches the new holder of the
// address, which takes 6 s or more. For the same reason, a planned stop should remove the floating address before it
// stops the master: no FIN or RST then reaches the clients, so they wait instead of sleeping.
//
// In one measurement, a killed master answered again after 1.5 s, and a pending request completed after 3.03 s, which
// is the backoff of 0.3+0.6+0.9+1.2 s. Aborting connections while a master was present cost 0.3 to 0.5 s, mostly for
// the chunkservers' retry interval of one second.
//
// # How a chunkserver reconnects
//
// A chunkserver starts an attempt at the beginning of a wall-clock second. The attempt lasts for a second, and every
// other time the next second is skipped (masterconn_reconnect, masterconn_connecttimeout). Its connection is therefore
// aborted as soon as the old master is known to be dead, and the kernel retransmits its SYN every 0.1 s (syn.go).
//
// # The master's startup delay
//
// For the first 5 s after it starts, and while a chunkserver registers, mfsmaster rejects changes to an existing chunk
// that has fewer copies than its goal (chunk_univ_multi_modify and chunk_prepare_to_modify in chunks.c). Clients retry
// every 0.5 s. New chunks are created immediately on whichever chunkservers have registered, which is why package
// metadata has ClientGate drop requests until there are enough of them. Writes to a file that had a copy on the failed
// node thus resume 5 to 6 s after the new master starts, and writes to new files resume earlier.
package traffic
