// SPDX-License-Identifier: GPL-2.0-only

#ifndef ANTLER_ARRAY_H
#define ANTLER_ARRAY_H

#include <stdlib.h>

#include "antler_fatal.h"

// ANTLER_ARRAY is the type of an array that grows. Its zero value is empty.
#define ANTLER_ARRAY(type) struct { type *items; size_t count, capacity; }

// ANTLER_EXTEND adds n uninitialized items, and returns the first. It invalidates pointers into the array.
#define ANTLER_EXTEND(array, n) \
	((array).count += (n), \
	 (array).items = antler_reserve((array).items, &(array).capacity, (array).count, sizeof *(array).items), \
	 (array).items + (array).count - (n))

// ANTLER_REMOVE replaces an item with the last one. A loop that removes items must run backwards.
#define ANTLER_REMOVE(array, item) (*(item) = (array).items[--(array).count])

static inline void *antler_reserve(void *items, size_t *capacity, size_t count, size_t size)
{
	if (items && count <= *capacity)
		return items;
	*capacity = 2 * count + 16;
	items = realloc(items, *capacity * size);
	if (!items)
		antler_fatal("allocate memory");
	return items;
}

#endif
