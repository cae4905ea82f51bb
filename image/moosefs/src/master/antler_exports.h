// SPDX-License-Identifier: GPL-2.0-only

// Exports that are stored in the metadata, in addition to those of mfsexports.cfg. Each is an extended attribute of
// /volumes, so it is replicated like any other change: services/volume/export_record.go has the format. Nothing is
// cached here, and a change applies from the next request.
//
// A session of such an export has a tag in place of the checksum of mfsexports.cfg: a marker and the export's ID. A
// stock master therefore does not resume it. The two halves are also its unused "mapall" user and group, which the
// session list shows.
#ifndef ANTLER_EXPORTS_H
#define ANTLER_EXPORTS_H

#include <stdbool.h>
#include <stdint.h>

#include "MFSCommunication.h"

// Operations that would override a volume's settings, prevent its removal, or put a device file on the nodes.
#define ANTLER_EXPORTS_DISABLES (DISABLE_SETSCLASS | DISABLE_SETTRASH | DISABLE_SETEATTR | DISABLE_MKDEV)

struct matoclserventry;

// Starts to remove revoked sessions, which releases their locks and open files.
void antler_exports_init(void);

// Reports whether an export lets the client mount path, and if so sets the session's tag and flags. It clears resumed,
// the ID of the session that the client asks for, unless that belongs to the same export.
bool antler_exports_admit(uint32_t ip, const uint8_t *path, const uint8_t challenge[32], const uint8_t response[16],
			  uint64_t *tag, uint8_t *flags, uint32_t *resumed);

// Reports whether the session, which may be NULL, was admitted by a stored export.
bool antler_exports_owns(void *session);

// Reports whether the session's export is gone, or no longer leads to the session's root directory.
bool antler_exports_revoked(void *session);

// Answers a request with EPERM, and returns true, if it reaches beyond the session's export: the trash requests work on the
// trash of the whole file system from any mount.
bool antler_exports_refuse(struct matoclserventry *client, void *session, uint32_t type, const uint8_t *data, uint32_t length);

#endif
