// SPDX-License-Identifier: GPL-2.0-only

#undef NDEBUG
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "antler_feed.h"

static struct antler_feed feed;
static int ends[2];

static int deliver(const char *text)
{
	assert(write(ends[1], text, strlen(text)) == (ssize_t)strlen(text));
	return antler_feed_read(&feed, ends[0]);
}

static void test_lines_across_reads(void)
{
	assert(deliver("load\n7: 1|ID") == 0);
	assert(strcmp(antler_feed_next(&feed), "load") == 0);
	assert(antler_feed_next(&feed) == NULL);
	assert(deliver("LE()\n\n") == 0);
	assert(strcmp(antler_feed_next(&feed), "7: 1|IDLE()") == 0);
	assert(strcmp(antler_feed_next(&feed), "") == 0);
	assert(antler_feed_next(&feed) == NULL);
}

static void test_longest_line(void)
{
	char part[1001] = "";

	memset(part, 'x', 1000);
	for (int i = 0; i < 201; i++)
		assert(deliver(part) == 0 && antler_feed_next(&feed) == NULL);
	assert(deliver("\n") == 0);
	assert(strlen(antler_feed_next(&feed)) == 201000);

	while (deliver(part) == 0)
		assert(antler_feed_next(&feed) == NULL);
	assert(errno == EMSGSIZE);
}

static void test_end_of_input(void)
{
	memset(&feed, 0, sizeof feed);
	close(ends[1]);
	while (antler_feed_read(&feed, ends[0]) == 0)
		assert(antler_feed_next(&feed) == NULL);
	assert(errno == EPIPE);
}

static void test_parse(void)
{
	static const char *invalid[] = {
		"", "7", "7:x", "-7: x", " 7: x", "18446744073709551616: x", "promote", "promote ", "promote -1", "promote 7 ", "loads",
	};
	struct antler_request change = antler_feed_parse("18446744073709551615: 1|IDLE()");
	struct antler_request promote = antler_feed_parse("promote 42");

	assert(change.kind == ANTLER_CHANGE && change.version == UINT64_MAX && strcmp(change.change, "1|IDLE()") == 0);
	assert(promote.kind == ANTLER_PROMOTE && promote.version == 42);
	assert(antler_feed_parse("load").kind == ANTLER_LOAD);
	assert(antler_feed_parse("sync").kind == ANTLER_SYNC);
	for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++)
		assert(antler_feed_parse(invalid[i]).kind == ANTLER_INVALID);
}

int main(void)
{
	assert(pipe(ends) == 0);
	test_lines_across_reads();
	test_longest_line();
	test_end_of_input();
	test_parse();
	return 0;
}
