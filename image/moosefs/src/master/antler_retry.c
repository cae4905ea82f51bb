// SPDX-License-Identifier: GPL-2.0-only

#include "antler_retry.h"

#include <string.h>

#include "MFSCommunication.h"
#include "antler_completed.h"
#include "antler_request.h"
#include "datapack.h"
#include "filesystem.h"
#include "openfiles.h"
#include "sessions.h"

// From matoclserv.c.
uint8_t *matoclserv_create_packet(struct matoclserventry *client, uint32_t type, uint32_t size);

// The numbered request that is running, if running_kind is not NULL. Only packets cause the lines of these kinds, so it
// is enough that the next packet clears it.
static const struct antler_request_kind *running_kind;
static struct antler_completed running;

// Returns the type of the inode that a request creates. Only the type of a hard link's target is a guess.
static uint8_t created_type(uint32_t type, const uint8_t *data, uint32_t length)
{
	// MKNOD is msgid:32 parent:32 name_length:8 name type:8 ...
	enum { NAME_LENGTH = 8, NAME };

	if (type == CLTOMA_FUSE_MKNOD && length > NAME && length > (uint32_t)NAME + data[NAME_LENGTH])
		return data[NAME + data[NAME_LENGTH]];
	return type == CLTOMA_FUSE_MKDIR ? TYPE_DIRECTORY : type == CLTOMA_FUSE_SYMLINK ? TYPE_SYMLINK : TYPE_FILE;
}

// Writes an inode and its current attributes. Another client may have moved or removed it since the request ran, so the
// mount must not cache them. For an inode that is gone the kernel still checks the type.
static void put_entry(uint8_t *out, uint32_t inode, uint8_t type)
{
	put32bit(&out, inode);
	if (fs_getattr(MFS_ROOT_ID, SESFLAG_ATTRBIT, inode, 1, 0, 0, 0, 0, out) != MFS_STATUS_OK) {
		// The record is flags:8 type:4 mode:12 ..., and fs_getattr has zeroed it.
		out[1] = type << 4;
	}
	out[0] |= MATTR_NOACACHE | MATTR_NOECACHE;
}

// Opens a file that was created, and returns the flags for the reply. The open is a change of its own, which may not
// have been committed.
static uint8_t open_created(uint32_t session, uint32_t inode)
{
	uint8_t attributes[ATTR_RECORD_SIZE], flags;
	uint32_t gid = 0;

	if (fs_opencheck(MFS_ROOT_ID, SESFLAG_ATTRBIT, inode, 0, 1, &gid, 0, 0, OPEN_AFTER_CREATE, attributes, &flags) != MFS_STATUS_OK)
		return 0;
	of_openfile(session, inode);
	return flags;
}

static void reply(struct matoclserventry *client, const struct antler_request_kind *kind, struct antler_completed done, uint8_t type)
{
	static const uint32_t sizes[] = {
		[ANTLER_REPLY_STATUS] = 1, [ANTLER_REPLY_INODE] = 4,
		[ANTLER_REPLY_ENTRY] = 4 + ATTR_RECORD_SIZE, [ANTLER_REPLY_OPENED] = 5 + ATTR_RECORD_SIZE,
	};
	// Any change is logged before the reply is queued.
	uint8_t flags = kind->reply == ANTLER_REPLY_OPENED ? open_created(done.session, done.inode) : 0;
	uint8_t *out = matoclserv_create_packet(client, kind->reply_type, 4 + sizes[kind->reply]);

	put32bit(&out, done.thread);
	switch (kind->reply) {
	case ANTLER_REPLY_STATUS:
		put8bit(&out, MFS_STATUS_OK);
		break;
	case ANTLER_REPLY_INODE:
		put32bit(&out, done.inode);
		break;
	case ANTLER_REPLY_OPENED:
		put8bit(&out, flags);
		put_entry(out, done.inode, type);
		break;
	case ANTLER_REPLY_ENTRY:
		put_entry(out, done.inode, type);
		break;
	}
}

bool antler_retry_request(struct matoclserventry *client, uint64_t *number, void *session, uint32_t type, const uint8_t *data, uint32_t length)
{
	const struct antler_request_kind *kind = antler_request_kind(type);
	uint64_t announced = antler_request_get_number(type, data, length);
	const uint8_t *msgid = data;

	running_kind = NULL;
	// A held request (antler_hold.h) can run between a number and its request, so other packets leave the number alone.
	if (announced)
		*number = announced;
	if (!kind || !*number || !session || length < sizeof(uint32_t))
		return false;

	struct antler_completed request = { .session = sessions_get_id(session), .thread = get32bit(&msgid), .number = *number };

	*number = 0;

	const struct antler_completed *last = antler_completed_find(request.session, request.thread);

	if (last && last->number == request.number) {
		reply(client, kind, *last, created_type(type, data, length));
		return true;
	}
	// The thread has moved on, so this is a late packet on a connection that the mount has given up. A number that is
	// far away belongs to another mount, which had the same session id before a restore.
	if (last && last->number - request.number <= UINT32_MAX)
		return true;

	running_kind = kind;
	running = request;
	return false;
}

uint32_t antler_retry_log(char *line, uint32_t length, size_t size)
{
	const char *change = running_kind ? strchr(line, '|') : NULL;

	if (!change || strncmp(change, running_kind->change, strlen(running_kind->change)) != 0)
		return length;
	running_kind = NULL;
	return antler_completed_log(line, length, size, running);
}
