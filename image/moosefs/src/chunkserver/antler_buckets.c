// SPDX-License-Identifier: GPL-2.0-only

#include "antler_buckets.h"

#include <stdbool.h>

enum { GROUP = 4096 };

static bool used[ANTLER_BUCKETS / GROUP];

void antler_buckets_mark(uint32_t bucket)
{
	used[bucket / GROUP] = true;
}

uint32_t antler_buckets_after(uint32_t bucket)
{
	bucket++;
	while (bucket < ANTLER_BUCKETS && !used[bucket / GROUP])
		bucket += GROUP - bucket % GROUP;
	return bucket;
}
