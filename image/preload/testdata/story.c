// Does what mfsmaster does with its changelog, in the place of libc's syscall: what reaches the
// kernel is printed. "broken" has every fsync fail, "full" leaves room for half a change, "many" no
// descriptor for the next changelog. "cut N" has its power cut after N answers: the
// changelog is left as it was flushed last.
#define _GNU_SOURCE
#define _FILE_OFFSET_BITS 64
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

static int broken, full, client;
static off_t flushed;

// name of the file, as it is called now.
static const char *name(int fd)
{
	static char path[4096];
	char link[64];
	ssize_t size;

	snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
	size = readlink(link, path, sizeof path - 1);
	path[size < 0 ? 0 : size] = 0;
	return strrchr(path, '/') ? strrchr(path, '/') + 1 : "nothing";
}

long syscall(long number, ...)
{
	va_list list;
	long args[6];

	va_start(list, number);
	for (int i = 0; i < 6; i++)
		args[i] = va_arg(list, long);
	switch (number) {
	case SYS_fsync:
		flushed = lseek(args[0], 0, SEEK_END);
		printf("fsync %s%s\n", name(args[0]), broken ? " fails" : "");
		errno = EIO;
		return broken ? -1 : 0;
	case SYS_openat:
		args[2] &= ~O_DIRECT; // not every file system has it
		break;
	case SYS_pwrite64:
	case SYS_write:
		printf("write %s\n", name(args[0]));
		errno = ENOSPC;
		if (full && number == SYS_write)
			return full++ == 1 ? 4 : -1;
		break;
	case SYS_renameat2:
		printf("rename %s\n", (const char *)args[1]);
		break;
	case SYS_sendto:
		printf("send %ld\n", args[2] / 8);
		return args[2];
	}
	return ((long (*)(long, ...))dlsym(RTLD_NEXT, "syscall"))(number, args[0], args[1], args[2], args[3], args[4], args[5]);
}

static void accept_client(void)
{
	struct sockaddr_un address = {AF_UNIX, "socket"};
	int listener = socket(AF_UNIX, SOCK_STREAM, 0);

	unlink(address.sun_path);
	bind(listener, (struct sockaddr *)&address, sizeof address);
	listen(listener, 1);
	connect(socket(AF_UNIX, SOCK_STREAM, 0), (struct sockaddr *)&address, sizeof address);
	client = accept(listener, NULL, NULL);
}

// answer with so many packets, and wait for requests.
static void answer(int packets)
{
	char empty[8] = "";

	while (packets--)
		writev(client, &(struct iovec){empty, sizeof empty}, 1);
	poll(NULL, 0, 0);
}

static void change(FILE *changelog)
{
	// mfsmaster says so in its log, and goes on.
	if (!changelog)
		return;
	fprintf(changelog, "a change\n");
	fflush(changelog);
	fsync(fileno(changelog));
	puts("change");
}

// cut prints nothing but what was answered.
static void cut(int answers)
{
	FILE *changelog = fopen("changelog.0.mfs", "a");
	FILE *out = fdopen(dup(1), "w");
	int n, lines;

	// antlerd has flushed what there is.
	flushed = lseek(open("changelog.0.mfs", O_RDONLY), 0, SEEK_END);
	freopen("/dev/null", "w", stdout);
	for (n = 0; n < answers; n++) {
		// At first, now and then more than a block has room for.
		for (lines = n % 7 == 6 && n < 70 ? 100 : 1 + n % 3; lines > 0; lines--) {
			fprintf(changelog, "%d: the change with %d more before the answer to it\n", n, lines - 1);
			fprintf(out, "%d: the change with %d more before the answer to it\n", n, lines - 1);
			fflush(changelog);
			fsync(fileno(changelog));
		}
		answer(1);
	}
	fflush(out);
	truncate("changelog.0.mfs", flushed);
	kill(getpid(), SIGKILL);
}

int main(int count, char **args)
{
	FILE *changelog;

	setvbuf(stdout, NULL, _IONBF, 0);
	accept_client();
	broken = count > 1 && !strcmp(args[1], "broken");
	if (count > 2 && !strcmp(args[1], "cut"))
		cut(atoi(args[2]));

	puts("# three changes, two answers");
	changelog = fopen("changelog.0.mfs", "a");
	change(changelog);
	change(changelog);
	if (count > 1 && !strcmp(args[1], "full"))
		full = 1;
	change(changelog);
	answer(2);

	puts("# the next changelog begins");
	change(changelog);
	fsync(fileno(changelog));
	fclose(changelog);
	rename("changelog.0.mfs", "changelog.1.mfs");
	if (count > 1 && !strcmp(args[1], "many"))
		while (open("/dev/null", O_RDONLY) >= 0)
			;
	changelog = fopen("changelog.0.mfs", "a");
	change(changelog);
	answer(1);

	puts("# a child dumps all metadata");
	change(changelog);
	if (fork() == 0) {
		write(open("metadata.mfs.back", O_WRONLY | O_CREAT, 0600), "all", 3);
		_exit(0);
	}
	wait(NULL);

	puts("# something is written");
	change(changelog);
	write(open("stats.mfs", O_WRONLY | O_CREAT, 0600), "ok", 2);

	puts("# the end");
	change(changelog);
	return 0;
}
