// SPDX-License-Identifier: GPL-2.0-only

// Request numbers, which let the master tell a retry from a new request with the same content. A request's own msgid
// names only the mount's thread.
//
// The mount sends this packet directly before each request that is not idempotent, and before each retry of it:
//
//   type:32 = ANTOAN_NOP, length:32 = 16, msgid:32 = 0, magic:32 = "ANT1", number:64
//
// A stock master ignores a NOP of any length. Numbers increase from a random start, and 0 is not a number.
#ifndef ANTLER_REQUEST_H
#define ANTLER_REQUEST_H

#include <stdint.h>

enum { ANTLER_NUMBER_PACKET_SIZE = 24 };

// The body of the reply to a request that succeeded, after the msgid.
enum antler_reply {
	ANTLER_REPLY_STATUS, // status:8
	ANTLER_REPLY_INODE,  // inode:32
	ANTLER_REPLY_ENTRY,  // inode:32 attributes
	ANTLER_REPLY_OPENED, // flags:8 inode:32 attributes
};

// A kind of request that is not idempotent.
struct antler_request_kind {
	uint32_t type, reply_type;
	enum antler_reply reply;
	// How the changelog line that records its success begins, after the time.
	const char *change;
};

// Returns the kind of a packet type, or NULL if such requests are not numbered.
const struct antler_request_kind *antler_request_kind(uint32_t type);

// Writes the packet with a new number if requests of this type are numbered, and returns its size, or else 0.
uint32_t antler_request_put_number(uint8_t packet[ANTLER_NUMBER_PACKET_SIZE], uint32_t type);

// Returns the number in a packet, or 0 if it is another packet.
uint64_t antler_request_get_number(uint32_t type, const uint8_t *data, uint32_t length);

#endif
