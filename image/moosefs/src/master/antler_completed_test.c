// SPDX-License-Identifier: GPL-2.0-only

#include "antler_completed.c"

#include <assert.h>

enum { CLOSED_SESSION = 99 };

void *sessions_find_session(uint32_t id)
{
	return id == CLOSED_SESSION ? NULL : &count;
}

static uint8_t image[256];
static size_t image_size;

int64_t bio_write(bio *unused, const void *data, uint64_t size)
{
	(void)unused;
	memcpy(image + image_size, data, size);
	image_size += size;
	return size;
}

static void expect(uint32_t session, uint32_t thread, uint64_t number, uint32_t inode)
{
	const struct antler_completed *entry = antler_completed_find(session, thread);

	assert(entry && entry->number == number && entry->inode == inode);
}

static void test_log(void)
{
	const struct antler_completed request = { .session = 0x1F, .thread = 3, .number = 0xABCDEF0123456789 };
	char line[64] = "17|UNLINK(1,a):42";

	// A line that has no room stays as it is.
	assert(antler_completed_log(line, 17, 40, request) == 17 && !line[17] && count == 0);
	assert(antler_completed_log(line, 17, 41, request) == 40);
	assert(strcmp(line, "17|UNLINK(1,a):42 @1F.3.ABCDEF0123456789") == 0);
	expect(0x1F, 3, request.number, 42);
	antler_completed_forget(0x1F);
	assert(count == 0);
}

static void test_lines_without_request(void)
{
	static const char *const lines[] = {
		"", "(", ")", ") @1.1.1", "1|IDLE()", "1|IDLE()     ", "1|UNLINK(1,a @1.1.1):2", "1|LINK(2,1,a%29 @1.1.1)",
		"1|TRASH_RECOVER(2,1,a,0,0,0,0):(a @1.1.1)", "1|UNLINK(1,a):2 @1.1", "1|UNLINK(1,a):2 @63.1.1",
	};

	for (size_t i = 0; i < sizeof(lines) / sizeof(*lines); i++)
		antler_completed_replay(lines[i]);
	assert(count == 0);
}

static void test_many_threads(void)
{
	for (uint32_t i = 0; i < 900; i++) {
		uint32_t key = i * 7 % 900;

		record((struct antler_completed){ .session = 1 + key % 3, .thread = key, .number = key + 1, .inode = key });
	}
	antler_completed_forget(2);
	for (uint32_t key = 0; key < 900; key++) {
		if (key % 3 == 1)
			assert(!antler_completed_find(2, key));
		else
			expect(1 + key % 3, key, key + 1, key);
	}
	count = 0;
}

// These lines and records are version 1 of the stored formats. They must stay readable.
static void test_version_1(void)
{
	static const uint32_t records[][2] = {
		{ 0xA1000001, 2 }, { 0xA1000002, 1 }, { 0xA1000003, 0x23456789 }, { 0xA1000004, 6 }, { 0xA1000005, 1 },
		{ 0xA1000001, 1 }, { 0xA1000003, 0xB }, { 0xA1000005, 7 },
	};
	const size_t total = sizeof(records) / sizeof(*records);
	const uint8_t *stored = image;

	antler_completed_replay("1|CREATE(1,d,2,493,18,0,0,0):5 @7.1.A\n");
	expect(7, 1, 0xA, 5);
	antler_completed_replay("1|MOVE(1,a,1,b,1):0 @7.1.B");
	antler_completed_replay("1|LINK(6,1,c) @1.2.123456789");
	assert(antler_completed_store(NULL) && image_size == sizeof(records));
	for (size_t i = 0; i < total; i++)
		assert(get32bit(&stored) == records[i][0] && get32bit(&stored) == records[i][1]);

	count = 0;
	for (size_t i = 0; i < total; i++) {
		antler_completed_load(1, 77);
		antler_completed_load(0xA2000005, 77);
		antler_completed_load(records[i][0], records[i][1]);
	}
	assert(count == 2);
	expect(1, 2, 0x123456789, 6);
	expect(7, 1, 0xB, 0);
}

int main(void)
{
	test_log();
	test_lines_without_request();
	test_many_threads();
	test_version_1();
	return 0;
}
