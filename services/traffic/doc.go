// Package traffic controls the TCP traffic of MooseFS clients during a failover or a snapshot, so that they see a
// short delay instead of a long timeout or an error.
//
//   - ClientGate drops client requests with nftables while mfsmaster starts or stops.
//   - Pause drops client requests to quiesce the clients for a snapshot.
//   - Reconnector aborts stale connections to the old master.
//   - Disconnector aborts connections to the chunkserver of an unreachable node.
//
// # How clients reconnect
//
// A client that does not know that its connection is dead keeps waiting on it, until a TCP retransmission reaches the
// new holder of the address, which takes 6 s or more. Reconnector therefore aborts such connections (SOCK_DESTROY).
// Antler's mounts and chunkservers then try to connect every 50 ms (image/moosefs/src/common/antler_dial.h).
//
// A stock client (mfsclient/mastercomm.c of MooseFS 4.57.5) reconnects immediately, twice, with a timeout of 2 s for
// each attempt. It then sleeps for 2 s. A pending request is retried after 1 ms, and then with a backoff that grows by
// 0.3 s. A client that is refused while no master listens thus resumes up to 3.5 s after the master is back.
// ClientGate therefore drops the refusals. For the same reason, a planned stop removes the floating address before it
// stops the master: no FIN or RST then reaches the clients, so they wait instead of sleeping.
package traffic
