// Memory that mfsmaster's tables don't need, loaded into it with LD_PRELOAD.
//
// mfsmaster asks the kernel for tables of 128 MiB each, for chunks, for files and for names, and writes zeros to all of
// them (mmap and memset in chunks.c and hash_begin.h). They hold zeros already, but now they take up memory: 450 MB on a cluster
// whose files need a third of that. So what is as large as such a table is given back to the kernel instead, which has
// zeros there whenever somebody looks.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stddef.h>
#include <sys/mman.h>

// No kernel has larger pages than that, and a part of one must not be given back.
enum { TABLE = 64 << 20, PAGE = 64 << 10 };

void *memset(void *at, int byte, size_t size)
{
	static void *(*libc_memset)(void *, int, size_t);

	// It fails where the memory doesn't begin with a page, or is locked.
	if (size >= TABLE && byte == 0 && size % PAGE == 0 && madvise(at, size, MADV_DONTNEED) == 0)
		return at;
	if (!libc_memset)
		libc_memset = (void *(*)(void *, int, size_t))dlsym(RTLD_NEXT, "memset");
	return libc_memset(at, byte, size);
}
