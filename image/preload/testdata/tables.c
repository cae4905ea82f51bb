// Writes to tables, zeroes them, and says what they hold and how much of them is in memory.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

// A table's ends may each lie in a huge page, so it is told in steps of so many MiB.
enum { SIZE = 128 << 20, ROUGHLY = 8 };

static long resident(void)
{
	long size, pages;
	FILE *file = fopen("/proc/self/statm", "r");

	if (fscanf(file, "%ld %ld", &size, &pages) != 2)
		exit(1);
	fclose(file);
	return pages * sysconf(_SC_PAGESIZE) >> 20;
}

static const char *found(const char *table, size_t size)
{
	while (size > 0)
		if (table[--size])
			return "something";
	return "zeros";
}

// zeroed is how many MiB a table takes that was written to and then zeroed.
static long zeroed(char *table)
{
	long before = resident();

	table[0] = table[SIZE / 2] = table[SIZE - 1] = 1;
	memset(table, 0, SIZE);
	return (resident() - before) / ROUGHLY * ROUGHLY;
}

int main(void)
{
	char *mapped = mmap(NULL, SIZE, PROT_READ | PROT_WRITE, MAP_ANONYMOUS | MAP_PRIVATE, -1, 0);
	char *allocated = malloc(SIZE + 2), small[] = "small";
	long taken = zeroed(mapped);

	printf("mapped: %s, %ld MiB\n", found(mapped, SIZE), taken);
	// It neither begins nor ends with a page.
	allocated[0] = allocated[SIZE + 1] = 1;
	taken = zeroed(allocated + 1);
	printf("allocated: %s, %ld MiB\n", found(allocated + 1, SIZE), taken);
	printf("beside it: %s\n", allocated[0] && allocated[SIZE + 1] ? "kept" : "lost");
	memset(small, 0, sizeof small);
	printf("small: %s\n", found(small, sizeof small));
	return 0;
}
