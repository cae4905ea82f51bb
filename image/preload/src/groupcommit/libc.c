// The functions of libc that this library stands in for.
#include "groupcommit.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// In the midst of long work mfsmaster sends signs of life each second, and doesn't wait for requests.
enum { LONG_TURN = 1000 * 1000 };

// Since when packets are kept, or 0.
static int64_t kept_since;

_Noreturn void end(const char *doing)
{
	dprintf(STDERR_FILENO, "changelog: %s: %m: mfsmaster ends before it tells anybody of what may be lost\n", doing);
	_exit(1);
}

void append(struct buffer *to, const void *data, size_t size)
{
	if (to->size + size > to->room) {
		to->room = 2 * to->room + size;
		to->data = realloc(to->data, to->room);
		if (!to->data)
			end("realloc");
	}
	memcpy(to->data + to->size, data, size);
	to->size += size;
}

int64_t microseconds(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1000000LL + now.tv_nsec / 1000;
}

static void commit_and_send(void)
{
	commit();
	connections_send();
	kept_since = 0;
}

// fopen64, as fopen is called where files may be large, begins the next changelog.
FILE *fopen64(const char *path, const char *mode)
{
	if (*mode == 'a' && strcmp(path, CHANGELOG) == 0)
		return changelog_open();
	return ((FILE *(*)(const char *, const char *))dlsym(RTLD_NEXT, "fopen64"))(path, mode);
}

// fsync follows each line of the changelog, whose stream has no descriptor.
int fsync(int fd)
{
	if (fd >= 0)
		return syscall(SYS_fsync, fd);
	changelog_line_ends();
	return 0;
}

int accept(int listener, struct sockaddr *from, socklen_t *length)
{
	int fd;

	notes_inherit();
	fd = accept4(listener, from, length, 0);
	if (fd >= 0)
		connection_begin(fd);
	return fd;
}

ssize_t read(int fd, void *data, size_t size)
{
	struct connection *c = connection_of(fd);

	return c ? connection_read(c, data, size) : syscall(SYS_read, fd, data, size);
}

ssize_t writev(int fd, const struct iovec *parts, int count)
{
	struct connection *c = connection_of(fd);
	ssize_t size;

	if (!c) {
		commit();
		return syscall(SYS_writev, fd, parts, count);
	}
	size = connection_take(c, parts, count);
	if (!kept_since)
		kept_since = microseconds();
	if (!uncommitted() || microseconds() - kept_since > LONG_TURN)
		commit_and_send();
	if (size < 0)
		errno = EAGAIN;
	return size;
}

// shutdown comes before each close of a connection, and is left to that.
int shutdown(int fd, int how)
{
	return connection_of(fd) ? 0 : syscall(SYS_shutdown, fd, how);
}

int close(int fd)
{
	struct connection *c = connection_of(fd);

	if (!c)
		return syscall(SYS_close, fd);
	connection_close(c);
	return 0;
}

// ready waits for so many milliseconds at most.
static int ready(struct pollfd *files, nfds_t count, int wait)
{
	return ppoll(files, count, wait < 0 ? NULL : &(struct timespec){wait / 1000, wait % 1000 * 1000000L}, NULL);
}

// poll ends a turn. lease.so is loaded before this library, and calls it.
int poll(struct pollfd *files, nfds_t count, int timeout)
{
	static bool put_off;
	int n = uncommitted() && !put_off ? ready(files, count, 0) : 0;

	// The next turn shares the commit if it needn't be waited for: it has requests that came meanwhile, or the commands
	// for a change that was made when chunkservers had had their turn.
	put_off = n > 0;
	if (put_off)
		return n;
	commit_and_send();
	return ready(files, count, timeout);
}

// __poll_chk is poll where the compiler knew how many there can be.
int __poll_chk(struct pollfd *files, nfds_t count, int timeout, size_t size)
{
	(void)size;
	return poll(files, count, timeout);
}

ssize_t write(int fd, const void *data, size_t size)
{
	// One byte is what mfsmaster's signal handlers write to a pipe of its own, at any moment of all this.
	if (size != 1)
		commit();
	return syscall(SYS_write, fd, data, size);
}

ssize_t sendto(int fd, const void *data, size_t size, int flags, const struct sockaddr *to, socklen_t length)
{
	commit();
	return syscall(SYS_sendto, fd, data, size, flags, to, length);
}

int rename(const char *from, const char *to)
{
	commit();
	return syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0);
}

// fork is for the child that dumps all metadata, which must not know more than the disk. It would also
// be told of an error in the place of mfsmaster.
pid_t fork(void)
{
	pid_t child;

	commit_and_send();
	child = ((pid_t(*)(void))dlsym(RTLD_NEXT, "fork"))();
	if (child == 0) {
		changelog_forget();
		connections_forget();
	}
	return child;
}

__attribute__((destructor)) static void at_exit(void)
{
	changelog_finish();
}
