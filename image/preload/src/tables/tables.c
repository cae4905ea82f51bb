// Memory that MooseFS's tables don't need, loaded into mfsmaster and mfschunkserver with LD_PRELOAD.
//
// mfsmaster asks the kernel for tables of 128 MiB each, for chunks, for files and for names, and writes zeros to all of
// them (mmap and memset in chunks.c and hash_begin.h); mfschunkserver has one for its chunks (hashtab in hddspacemgr.c). They
// hold zeros already, but now they take up memory: 450 MB on a master whose files need a third of that. So what is as large as
// such a table is given back to the kernel instead, which has zeros there whenever somebody looks.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/mman.h>

// No kernel has larger pages than that, and a part of one must not be given back.
enum { TABLE = 64 << 20, PAGE = 64 << 10 };

void *memset(void *at, int byte, size_t size)
{
	static void *(*libc_memset)(void *, int, size_t);
	size_t before = -(uintptr_t)at % PAGE, after = ((uintptr_t)at + size) % PAGE;

	if (!libc_memset)
		libc_memset = (void *(*)(void *, int, size_t))dlsym(RTLD_NEXT, "memset");
	// It fails where the memory is locked.
	if (size < TABLE || byte != 0 || madvise((char *)at + before, size - before - after, MADV_DONTNEED) != 0)
		return libc_memset(at, byte, size);
	libc_memset((char *)at + size - after, 0, after);
	return libc_memset(at, 0, before);
}
