// Package address manages the floating address (the virtual IP) at which clients, chunkservers and metaloggers reach
// the active master.
//
// SpecController decides whether this node should hold the address, and Controller applies that decision. During a
// failover the address is added last, after mfsmaster has answered a probe over its own protocol. When the node steps
// down, the address is removed first. Clients are therefore never directed to a master that cannot or must not answer.
//
// # When the address is held
//
// The address is added when this node holds the lease of the epoch and the master of that epoch answers. It is removed
// immediately when the lease is lost, the epoch changes, or the master stops or fails. A missed probe, or a master
// that restarts in place for a second, does not move it. With the address present and no listener, the kernel answers
// with RST and stock clients retry two seconds later (traffic.ClientGate drops these RSTs to shorten the delay).
// Without the address, clients would wait for their timeouts.
//
// # Interface and prefix length
//
// The address is added to the interface whose network contains it. It gets the prefix length of that network, not the
// configured one, because only then does Linux make it a secondary address. This matters for clients on the active
// node itself: their packets to a secondary address have the node's own address as the source. MooseFS binds a session
// to the client's address, so the source must stay the same after the master has moved.
//
// An IPv6 address is added without duplicate address detection, which would take a second. It is also marked
// deprecated, so that it is never chosen as the source of the node's own connections.
//
// # Announcements
//
// Neighbors have cached the MAC address of the previous holder. For IPv4, the controller updates their caches with
// gratuitous ARP, as both a request and a reply because implementations differ in which one they accept. For IPv6, it
// sends unsolicited neighbor advertisements with the override flag. Announcements are repeated because a frame may be
// lost. They continue for as long as the address is held, because a frozen node may resume and answer for an address
// that it no longer holds.
//
// Conflict detection does not delay a failover: the address is added first, and conflicting claims are detected
// afterwards. A conflict is reported and answered with an announcement, since the lease entitles this node to the
// address.
//
// # Removal
//
// TCP connections on the address are aborted before it is removed, so that their peers receive RST instead of timing
// out. An address left by a killed antlerd is recognized by its origin (IFA_PROTO, shown as "proto 0xa7" by `ip
// address show`), and is removed unless this node turns out to be the holder still. Stopping antlerd does not remove
// the address, because antlerd can be restarted while the master keeps running.
package address
