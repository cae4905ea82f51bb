// SPDX-License-Identifier: GPL-2.0-only

// The node's lease. Once it has expired, another node may serve, so this master's answers could be stale.
//
// With each renewal, antlerd writes the epoch to $ANTLER_LEASE.epoch, and then the expiry to $ANTLER_LEASE; see
// LeaseFile in services/authority. mfsmaster checks both itself, because antlerd may hang or be dead.
#ifndef ANTLER_LEASE_H
#define ANTLER_LEASE_H

// antler_lease_init maps the lease files. Without ANTLER_LEASE, the lease never expires.
void antler_lease_init(void);

// antler_lease_wait returns once the lease is valid. It exits if the epoch is not the one in which it first returned.
void antler_lease_wait(void);

#endif
