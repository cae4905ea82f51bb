// SPDX-License-Identifier: GPL-2.0-only

#include "antler_exports.c"

#include <assert.h>

static uint8_t sent[5];
static uint32_t sent_type;

uint64_t exports_checksum(void) { return 7; }
uint64_t sessions_get_exportscsum(void *session) { return *(uint64_t *)session; }

uint8_t *matoclserv_create_packet(struct matoclserventry *client, uint32_t type, uint32_t size)
{
	assert(!client && size == sizeof(sent));
	sent_type = type;
	return sent;
}

int main(void)
{
	assert(in_networks("0.0.0.0/0", 0xffffffff));
	assert(in_networks("10.0.0.0/8 192.168.1.7/32", 0xc0a80107));
	assert(!in_networks("10.0.0.0/8 192.168.1.7/32", 0xc0a80106));
	assert(!in_networks("", 0) && !in_networks("0.0.0.0/33", 0) && !in_networks("*", 0));

	uint64_t node = exports_checksum(), outside = MARKER << 32 | 1;
	const uint8_t request[] = { 0, 0, 0, 9 };

	assert(!antler_exports_refuse(NULL, NULL, CLTOMA_TRASH_RECOVER, request, sizeof(request)));
	assert(!antler_exports_refuse(NULL, &node, CLTOMA_TRASH_RECOVER, request, sizeof(request)));
	assert(!antler_exports_refuse(NULL, &outside, CLTOMA_FUSE_MKDIR, request, sizeof(request)));
	assert(antler_exports_refuse(NULL, &outside, CLTOMA_TRASH_RECOVER, request, sizeof(request)));
	assert(sent_type == MATOCL_TRASH_RECOVER && sent[3] == 9 && sent[4] == MFS_ERROR_EPERM);
	return 0;
}
