// SPDX-License-Identifier: GPL-2.0-only

#include "antler_exports.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "exports.h"
#include "filesystem.h"
#include "main.h"
#include "massert.h"
#include "md5.h"
#include "sessions.h"
#include "xattr.h"

// From matoclserv.c and sessions.c.
uint8_t *matoclserv_create_packet(struct matoclserventry *client, uint32_t type, uint32_t size);
void sessions_foreach(void (*visit)(void *));

#define TABLE "/volumes"
#define ATTRIBUTE "user.antler.export."
#define MARKER UINT64_C(0x416e746c)

// The first lines of a record.
enum { FORMAT, ACCESS, DIGEST, NETWORKS, PATH, VOLUME_ID, FIELDS };

struct export {
	char text[8192];
	char *field[FIELDS];
	uint32_t root;
};

// Returns the inode of a directory, or 0.
static uint32_t directory(const char *path)
{
	uint32_t inode;

	return fs_getrootinode(&inode, (const uint8_t *)path) == MFS_STATUS_OK ? inode : 0;
}

static bool attribute(const char *path, const char *name, const uint8_t **value, uint32_t *size)
{
	return xattr_getattr(directory(path), strlen(name), (const uint8_t *)name, size, value) == MFS_STATUS_OK;
}

// Reports whether data belongs to the volume with this ID, and not to a later one of the same name.
static bool in_volume(const char *data, const char *id)
{
	const uint8_t *record;
	uint32_t size;
	char member[64];
	char *path = strdupa(data);

	snprintf(member, sizeof(member), "\"id\":\"%.50s\"", id);
	return attribute(dirname(path), "user.antler.volume", &record, &size) && memmem(record, size, member, strlen(member));
}

// Reads an export, and reports whether it and its directory exist.
static bool load(uint32_t id, struct export *e)
{
	char name[sizeof(ATTRIBUTE) + 8], *rest = e->text;
	const uint8_t *value;
	uint32_t size;

	snprintf(name, sizeof(name), ATTRIBUTE "%08" PRIx32, id);
	if (!attribute(TABLE, name, &value, &size) || size >= sizeof(e->text))
		return false;
	memcpy(e->text, value, size);
	e->text[size] = '\0';
	for (int i = 0; i < FIELDS; i++)
		e->field[i] = strsep(&rest, "\n");
	if (!rest || strcmp(e->field[FORMAT], "1") != 0)
		return false;

	e->root = directory(e->field[PATH]);
	return e->root && (!*e->field[VOLUME_ID] || in_volume(e->field[PATH], e->field[VOLUME_ID]));
}

static bool in_networks(const char *networks, uint32_t ip)
{
	char text[INET_ADDRSTRLEN];
	struct in_addr base;
	unsigned bits;

	for (int used; sscanf(networks, " %15[0-9.]/%2u%n", text, &bits, &used) == 2; networks += used) {
		if (bits <= 32 && inet_pton(AF_INET, text, &base) == 1 && (uint64_t)(ntohl(base.s_addr) ^ ip) >> (32 - bits) == 0)
			return true;
	}
	return false;
}

// Checks the response as exports_check in exports.c does. A challenge of zeros was never issued.
static bool knows_password(const char *hex, const uint8_t challenge[32], const uint8_t response[16])
{
	static const uint8_t unissued[32];
	uint8_t digest[16], expected[16];
	md5ctx md5;

	if (strlen(hex) != 2 * sizeof(digest) || memcmp(challenge, unissued, sizeof(unissued)) == 0)
		return false;
	for (size_t i = 0; i < sizeof(digest); i++) {
		if (sscanf(hex + 2 * i, "%2" SCNx8, &digest[i]) != 1)
			return false;
	}

	md5_init(&md5);
	md5_update(&md5, challenge, 16);
	md5_update(&md5, digest, 16);
	md5_update(&md5, challenge + 16, 16);
	md5_final(expected, &md5);
	return memcmp(expected, response, sizeof(expected)) == 0;
}

bool antler_exports_admit(uint32_t ip, const uint8_t *path, const uint8_t challenge[32], const uint8_t response[16],
			  uint64_t *tag, uint8_t *flags, uint32_t *resumed)
{
	uint32_t size = 0, id = 0, root = directory((const char *)path);
	struct export e;
	void *table;
	bool found = false;

	if (xattr_listattr_leng(directory(TABLE), &table, &size) != MFS_STATUS_OK || size == 0)
		return false;

	char *names = malloc(size);

	passert(names);
	xattr_listattr_data(table, (uint8_t *)names);
	for (char *name = names; !found && name < names + size; name += strlen(name) + 1) {
		found = sscanf(name, ATTRIBUTE "%8" SCNx32, &id) == 1 && load(id, &e) && e.root == root &&
			in_networks(e.field[NETWORKS], ip) && knows_password(e.field[DIGEST], challenge, response);
	}
	free(names);
	if (!found)
		return false;

	void *session = sessions_find_session(*resumed);

	*tag = MARKER << 32 | id;
	*flags = strcmp(e.field[ACCESS], "rw") == 0 ? 0 : SESFLAG_READONLY;
	if (session && sessions_get_exportscsum(session) != *tag)
		*resumed = 0;
	return true;
}

bool antler_exports_owns(void *session)
{
	uint64_t tag = session ? sessions_get_exportscsum(session) : 0;

	return tag >> 32 == MARKER && tag != exports_checksum();
}

bool antler_exports_revoked(void *session)
{
	struct export e;

	if (!antler_exports_owns(session))
		return false;
	return !load((uint32_t)sessions_get_exportscsum(session), &e) || e.root != sessions_get_rootinode(session);
}

bool antler_exports_refuse(struct matoclserventry *client, void *session, uint32_t type, const uint8_t *data, uint32_t length)
{
	const uint32_t msgid_size = 4;

	if (type != CLTOMA_TRASH_LIST && type != CLTOMA_TRASH_RECOVER && type != CLTOMA_TRASH_REMOVE && type != CLTOMA_SUSTAINED_LIST)
		return false;
	if (length < msgid_size || !antler_exports_owns(session))
		return false;

	uint8_t *answer = matoclserv_create_packet(client, type + 1, msgid_size + 1);

	memcpy(answer, data, msgid_size);
	answer[msgid_size] = MFS_ERROR_EPERM;
	return true;
}

// A session that is still connected stays. Its connection is closed at its next packet, or times out.
static void remove_if_revoked(void *session)
{
	if (antler_exports_revoked(session))
		sessions_force_remove(sessions_get_id(session));
}

static void sweep(void)
{
	sessions_foreach(remove_if_revoked);
}

void antler_exports_init(void)
{
	main_time_register(1, 0, sweep);
}
