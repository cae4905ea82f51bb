// SPDX-License-Identifier: GPL-2.0-only

#include "antler_append.h"

#include <stddef.h>

#include "MFSCommunication.h"
#include "antler_reconnect.h"
#include "truncate.h"

uint8_t antler_append_check(uint32_t inode, uint64_t length, uint64_t size, uint64_t *offset, unsigned *reconnections)
{
	unsigned before = *reconnections;
	uint32_t gid = 0;

	*reconnections = antler_reconnect_count();
	// Without a reconnection, a lower offset means that another client has truncated the file.
	if (*reconnections == before || *offset >= length)
		return MFS_STATUS_OK;

	// Extending the file is idempotent, unlike a further reservation, and it is logged.
	uint8_t status = do_truncate(inode, TRUNCATE_FLAG_OPENED | TRUNCATE_FLAG_UPDATE, 0, 1, &gid, length + size, NULL, NULL);

	if (status != MFS_STATUS_OK)
		*reconnections = before;
	*offset = length;
	return status;
}
