// SPDX-License-Identifier: GPL-2.0-only

// Tests what one master's notes make the next one do.
#include "antler_commit_test.h"

#include <fcntl.h>

#include "datapack.h"

enum { BLOCK = 4096, SERVER = 3, MANY = 1000 };

// The start and the end of the second journal block that release 1 (commit 3c1fa3d) wrote for the steps of
// start_six_writes. The rest is zero. These bytes never change.
static const char released_head[] =
	"0db686a64f48c006313a20313730303030303030307c49441500000000000000b800000000000000323a20313730303030303030307c5752"
	"49544528322c302c312c30293a31310a333a20313730303030303030307c575249544528332c312c312c30293a31320a343a203137303030"
	"30303030307c5452554e4328342c32293a31330a353a20313730303030303030307c575249544528352c332c312c30293a31340a363a2031"
	"3730303030303030307c5452554e4328362c34293a31350a373a20313730303030303030307c575249544528372c352c302c30293a31360a"
	"0b00000000000000020000000000000000f153650000000000000000000000000c00000000000000030000000100000000f1536500000000"
	"00000000000000000d00000000000000040000000200000000f153650000000000000000000000000e000000000000000500000003000000"
	"00f153650000000000000000000000000f00000000000000060000000400000000f153650000000000000000000000001000000000000000"
	"070000000500000000f15365090000002c0100000000000000f15365030000000000006e0000000c000000000000000b0000000100000000"
	"00000000000000000000000000f15365030000000000008c00000010000000000000000c0000000600000005000000000000000000000000"
	"00f1536503000000000000a000000014000000000000000d000000640000000800000007000000000000000000f153650300000000000082"
	"00000018000000000000000e000000010000000000000007000000020000000000f1536503000000000000aa0000001c000000000000000f"
	"00000001000000000000000800000003000000c8";
static const char released_tail[] = "0100000000000000c0000000dc0000001f0550a1a7c4e75c";

static char connection;

static void unhex(uint8_t *to, const char *hex)
{
	for (; *hex; hex += 2)
		assert(sscanf(hex, "%2hhx", to++) == 1);
}

static void connect_server(void)
{
	memset(antler_repeat_register(&connection, SERVER, 17), 0, 17);
}

static void command(struct antler_command c)
{
	antler_repeat_sent(&connection, c);
}

// answer reports whether mfsmaster is spared the result.
static bool answer(uint32_t type, uint64_t chunk, uint8_t status)
{
	uint8_t body[9], *at = body;

	put64bit(&at, chunk);
	put8bit(&at, status);
	return antler_repeat_received(&connection, type, body, sizeof body);
}

static void report(bool scanning)
{
	assert(!antler_repeat_received(&connection, CSTOMA_CURRENT_LOAD, (uint8_t[6]){[5] = scanning}, 6));
}

static void start_six_writes(void)
{
	connect_server();
	change("IDLE()");
	antler_commit();
	command((struct antler_command){MATOCS_CREATE, 11, .version = 1});
	change("WRITE(2,0,1,0):11");
	command((struct antler_command){MATOCS_SET_VERSION, 12, 6, .old_version = 5});
	change("WRITE(3,1,1,0):12");
	command((struct antler_command){MATOCS_TRUNCATE, 13, 8, 0, 7, 100});
	change("TRUNC(4,2):13");
	command((struct antler_command){MATOCS_DUPLICATE, 14, 1, 7, 2, 0});
	change("WRITE(5,3,1,0):14");
	command((struct antler_command){MATOCS_DUPTRUNC, 15, 1, 8, 3, 200});
	change("TRUNC(6,4):15");
	change("WRITE(7,5,0,0):16");
	antler_locks_granted(SESSION(9), 1, 16, 300);
	antler_commit();
	expect("ack;");
}

static void resume_six_writes(void)
{
	connect_server();
	expect("create 11/1;version 12/6 from 5;truncate 13/8 from 7 to 100;duplicate 14/1 from 7/2;duptrunc 15/1 from 8/3 to 200;");
	for (uint64_t chunk = 11; chunk <= 15; chunk++) {
		antler_notes_maintain();
		expect("");
		assert(answer(CSTOMA_CREATE, chunk, MFS_STATUS_OK));
	}
	antler_notes_maintain();
	report(false);
	expect("ack;");

	antler_locks_wanted(SESSION(READ_ONLY_SESSION), 1, 2, 0);
	antler_locks_wanted(SESSION(1), 2, 7, 5);
	expect("");
	antler_locks_wanted(SESSION(1), 2, 2, ANTLER_NO_INDEX);
	antler_locks_wanted(SESSION(9), 3, 7, 5);
	expect("unlock 11;unlock 16;");
}

static void inherit_nothing(void)
{
	connect_server();
	antler_locks_wanted(SESSION(1), 1, 2, 0);
	expect("ack;");
}

static void test_release_1_format(void)
{
	static uint8_t want[BLOCK], got[BLOCK];
	int fd;

	unhex(want, released_head);
	unhex(want + BLOCK - strlen(released_tail) / 2, released_tail);
	empty_directory(true);
	assert(run_master(start_six_writes) == 0);
	fd = open("changelog.journal", O_RDONLY);
	assert(pread(fd, got, BLOCK, BLOCK) == BLOCK && memcmp(got, want, BLOCK) == 0);
	close(fd);
	assert(run_master(resume_six_writes) == 0);

	// A master without notes has continued the changelog.
	assert(system("echo '8: 1700000000|IDLE()' >> changelog.0.mfs") == 0);
	assert(run_master(inherit_nothing) == 0);
}

static void start_many_writes(void)
{
	connect_server();
	for (int i = 1; i <= MANY; i++) {
		command((struct antler_command){MATOCS_CREATE, i, .version = 1});
		change("WRITE(%d,0,1,0):%d", i, i);
		if (i == MANY - 1 || i == MANY)
			antler_commit();
	}
}

static size_t want_locks, want_commands;

static void count_notes(void)
{
	struct antler_notes notes = antler_notes_encode();

	assert(notes.locks.size == want_locks * ANTLER_LOCK_SIZE && notes.commands.size == want_commands * ANTLER_COMMAND_SIZE);
}

static void expect_inherited(size_t locks, size_t commands)
{
	want_locks = locks;
	want_commands = commands;
	assert(run_master(count_notes) == 0);
}

static void test_overflow(bool journal)
{
	empty_directory(journal);
	assert(run_master(start_many_writes) == 0);
	expect_inherited(MANY, MANY);
	// Format version 1 of the overflow file.
	assert(system("cksum < changelog.overflow.0 | grep -qx '404939497 75964'") == 0);

	// The last commit did not reach the changelog, and its overflow file is torn.
	assert(system("sed -i '$d' changelog.0.mfs; truncate -s 5000 changelog.overflow.1") == 0);
	expect_inherited(MANY - 1, MANY - 1);

	// The block alone has what release 1 inherits.
	assert(system("printf x | dd of=changelog.overflow.0 seek=999 bs=1 conv=notrunc status=none") == 0);
	expect_inherited(48, 56);
}

static void lock_stays_with_its_writer(void)
{
	change("WRITE(2,0,1,0):11");
	assert(antler_locks_to_unlock(SESSION(2), 11) == ANTLER_NO_CHUNK);
	antler_locks_wanted(SESSION(2), 9, 2, 0);
	antler_locks_granted(SESSION(1), 5, 11, 0);

	antler_locks_wanted(SESSION(1), 4, 2, 0);
	antler_locks_wanted(SESSION(1), 5, 2, 0);
	antler_locks_wanted(SESSION(1), 6, 2, 1);
	antler_locks_wanted(SESSION(1), 6, 2, ANTLER_NO_INDEX);
	antler_locks_wanted(SESSION(2), 9, 2, 0);
	expect("");
	assert(antler_locks_to_unlock(SESSION(2), 11) == ANTLER_NO_CHUNK);
	assert(antler_locks_to_unlock(SESSION(1), 11) == 11);
	assert(antler_locks_to_unlock(SESSION(2), 12) == 12);

	change("SESDEL(1)");
	antler_notes_maintain();
	expect("unlock 11;");
}

static void expired_lock_is_unknown(void)
{
	change("WRITE(2,0,1,0):11");
	antler_locks_granted(SESSION(1), 5, 11, 0);
	clock_now += 115;
	antler_locks_wanted(SESSION(1), 6, 2, 0);
	expect("");
}

static void reconnect_server(void)
{
	antler_repeat_disconnected(&connection);
	connect_server();
}

static void only_versions_outlive_a_connection(void)
{
	start_six_writes();
	assert(!answer(CSTOMA_SET_VERSION, 12, MFS_STATUS_OK));
	reconnect_server();
	expect("version 13/8 from 7;");

	// The chunkserver is scanning its disks, and has to register again afterwards.
	assert(answer(CSTOMA_SET_VERSION, 13, MFS_ERROR_NOCHUNK));
	antler_notes_maintain();
	report(true);
	expect("ack;");
	report(false);
	reconnect_server();
	expect("disconnect;version 13/8 from 7;");

	// A client is told to write to the other copies.
	antler_locks_granted(SESSION(1), 1, 13, 0);
	reconnect_server();
	expect("ack;");
}

static void later_version_supersedes_commands(void)
{
	connect_server();
	command((struct antler_command){MATOCS_SET_VERSION, 12, 6, .old_version = 5});
	change("WRITE(3,1,1,0):12");
	command((struct antler_command){MATOCS_SET_VERSION, 12, 7, .old_version = 6});
	change("SETVERSION(12,7)");
	// This chunk is not being prepared for a write.
	command((struct antler_command){MATOCS_SET_VERSION, 13, 2, .old_version = 1});
	change("SETVERSION(13,2)");
	antler_commit();
	reconnect_server();
	expect("ack;version 12/7 from 6;");
	change("REPAIR(3,1):5");
	reconnect_server();
	expect("ack;");
}

int main(void)
{
	void (*const tests[])(void) = {
		lock_stays_with_its_writer, expired_lock_is_unknown, only_versions_outlive_a_connection, later_version_supersedes_commands,
	};

	test_release_1_format();
	test_overflow(true);
	test_overflow(false);
	for (size_t i = 0; i < sizeof tests / sizeof *tests; i++) {
		empty_directory(true);
		assert(run_master(tests[i]) == 0);
	}
	return 0;
}
