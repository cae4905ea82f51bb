// SPDX-License-Identifier: GPL-2.0-only

#include "antler_request.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <sys/random.h>
#include <time.h>

#include "MFSCommunication.h"
#include "datapack.h"

enum { MAGIC = 0x414E5431, BODY_SIZE = ANTLER_NUMBER_PACKET_SIZE - 8 };

static const struct antler_request_kind kinds[] = {
	{ CLTOMA_FUSE_CREATE, MATOCL_FUSE_CREATE, ANTLER_REPLY_OPENED, "|CREATE(" },
	{ CLTOMA_FUSE_MKNOD, MATOCL_FUSE_MKNOD, ANTLER_REPLY_ENTRY, "|CREATE(" },
	{ CLTOMA_FUSE_MKDIR, MATOCL_FUSE_MKDIR, ANTLER_REPLY_ENTRY, "|CREATE(" },
	{ CLTOMA_FUSE_SYMLINK, MATOCL_FUSE_SYMLINK, ANTLER_REPLY_ENTRY, "|SYMLINK(" },
	{ CLTOMA_FUSE_LINK, MATOCL_FUSE_LINK, ANTLER_REPLY_ENTRY, "|LINK(" },
	{ CLTOMA_FUSE_RENAME, MATOCL_FUSE_RENAME, ANTLER_REPLY_ENTRY, "|MOVE(" },
	{ CLTOMA_FUSE_UNLINK, MATOCL_FUSE_UNLINK, ANTLER_REPLY_INODE, "|UNLINK(" },
	{ CLTOMA_FUSE_RMDIR, MATOCL_FUSE_RMDIR, ANTLER_REPLY_INODE, "|UNLINK(" },
	// This includes removexattr, XATTR_CREATE and XATTR_REPLACE.
	{ CLTOMA_FUSE_SETXATTR, MATOCL_FUSE_SETXATTR, ANTLER_REPLY_STATUS, "|SETXATTR(" },
	{ CLTOMA_FUSE_SNAPSHOT, MATOCL_FUSE_SNAPSHOT, ANTLER_REPLY_STATUS, "|SNAPSHOT(" },
	{ CLTOMA_FUSE_APPEND_SLICE, MATOCL_FUSE_APPEND_SLICE, ANTLER_REPLY_STATUS, "|APPEND(" },
	{ CLTOMA_FUSE_UNDEL, MATOCL_FUSE_UNDEL, ANTLER_REPLY_STATUS, "|UNDEL(" },
	{ CLTOMA_FUSE_PURGE, MATOCL_FUSE_PURGE, ANTLER_REPLY_STATUS, "|PURGE(" },
};

const struct antler_request_kind *antler_request_kind(uint32_t type)
{
	for (size_t i = 0; i < sizeof(kinds) / sizeof(*kinds); i++)
		if (kinds[i].type == type)
			return &kinds[i];
	return NULL;
}

static _Atomic uint64_t last_number;

// A random start keeps two mounts apart if they get the same session id, as they can after a restore.
static void choose_start(void)
{
	uint64_t start;

	if (getrandom(&start, sizeof(start), GRND_NONBLOCK) != sizeof(start)) {
		struct timespec now;

		clock_gettime(CLOCK_REALTIME, &now);
		start = (uint64_t)now.tv_nsec << 34 ^ now.tv_sec;
	}
	// Half of the range is left, so the numbers never wrap around to 0.
	last_number = start >> 1;
}

uint32_t antler_request_put_number(uint8_t packet[ANTLER_NUMBER_PACKET_SIZE], uint32_t type)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	uint8_t *out = packet;

	if (!antler_request_kind(type))
		return 0;
	pthread_once(&once, choose_start);
	put32bit(&out, ANTOAN_NOP);
	put32bit(&out, BODY_SIZE);
	put32bit(&out, 0);
	put32bit(&out, MAGIC);
	put64bit(&out, ++last_number);
	return ANTLER_NUMBER_PACKET_SIZE;
}

uint64_t antler_request_get_number(uint32_t type, const uint8_t *data, uint32_t length)
{
	if (type != ANTOAN_NOP || length != BODY_SIZE || get32bit(&data) != 0 || get32bit(&data) != MAGIC)
		return 0;
	return get64bit(&data);
}
