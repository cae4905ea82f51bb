// SPDX-License-Identifier: GPL-2.0-only

#include "antler_buckets.c"

#include <assert.h>

int main(void)
{
	static const uint32_t marked[] = { GROUP - 1, GROUP, 77 * GROUP + 5, ANTLER_BUCKETS - 1 };
	const unsigned count = sizeof(marked) / sizeof(*marked);
	unsigned found = 0, visited = 0;

	assert(antler_buckets_after(0) == ANTLER_BUCKETS);
	for (unsigned i = 0; i < count; i++)
		antler_buckets_mark(marked[i]);
	for (uint32_t bucket = 0; bucket < ANTLER_BUCKETS; bucket = antler_buckets_after(bucket)) {
		found += found < count && bucket == marked[found];
		visited++;
	}
	assert(found == count && visited == count * GROUP);
	return 0;
}
