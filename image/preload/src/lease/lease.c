// The end of this node's lease, loaded into mfsmaster with LD_PRELOAD.
//
// Once the lease is over another node may serve, and antlerd kills mfsmaster. An antlerd that hangs doesn't, nor one that
// was killed and isn't back in time: clients could go on reading what is old. So mfsmaster looks itself, each time that it
// has waited for requests (main_loop in main.c, which waits for 10 ms at most), and ends.
//
// antlerd writes the end down with each renewal, as text: authority.LeaseFile.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

enum { DIGITS = 20 };

// What antlerd has to kill it before, which it tells of: a third of FenceDeadline in services/authority/timing.go.
static const long long GRACE = 300 * 1000 * 1000;

static long long number(const volatile char *digits)
{
	long long n = 0;

	for (int i = 0; i < DIGITS; i++)
		n = 10 * n + digits[i] - '0';
	return n;
}

static const char *map(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	void *at = fd < 0 ? MAP_FAILED : mmap(NULL, DIGITS, PROT_READ, MAP_SHARED, fd, 0);

	if (at == MAP_FAILED) {
		dprintf(STDERR_FILENO, "lease: %s: %m: mfsmaster ends, since it can't see for how long it may serve\n", path);
		_exit(1);
	}
	close(fd);
	return at;
}

static void look(void)
{
	static const char *lease;
	const char *path;
	struct timespec now;
	long long end;

	if (!lease) {
		path = getenv("ANTLER_LEASE");
		if (!path)
			return;
		lease = map(path);
	}
	// It may just be written to.
	do
		end = number(lease);
	while (end != number(lease));
	clock_gettime(CLOCK_BOOTTIME, &now);
	if (now.tv_sec * 1000000000LL + now.tv_nsec <= end + GRACE)
		return;
	dprintf(STDERR_FILENO, "lease: it is over, and nobody has ended mfsmaster: it ends itself\n");
	_exit(1);
}

int poll(struct pollfd *files, nfds_t count, int timeout)
{
	static int (*libc_poll)(struct pollfd *, nfds_t, int);
	int ready, was;

	if (!libc_poll)
		libc_poll = (int (*)(struct pollfd *, nfds_t, int))dlsym(RTLD_NEXT, "poll");
	ready = libc_poll(files, count, timeout);
	was = errno;
	look();
	errno = was;
	return ready;
}

// __poll_chk is poll where the compiler knew how many there can be.
int __poll_chk(struct pollfd *files, nfds_t count, int timeout, size_t size)
{
	(void)size;
	return poll(files, count, timeout);
}
