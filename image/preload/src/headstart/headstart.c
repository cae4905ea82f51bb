// A head start on mfsmaster's wait for chunkservers, loaded into it with LD_PRELOAD.
//
// For six seconds after its start mfsmaster lets nobody write to a chunk that lacks a copy, since that may be about to turn up
// (csstable in chunks.c). After a power cut those are all chunks of the node that is gone. antlerd knows which nodes are
// there, and keeps clients out until enough of them have registered (admit in services/metadata/supervise.go). So mfsmaster is
// told that it was started that much earlier. It still waits for a chunkserver that is listing its chunks, and makes the
// missing copy before the write: for nothing, if a chunkserver is late.
#define _GNU_SOURCE
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// mfsmaster takes the time of its start as soon as it listens for metaloggers, chunkservers and clients (initialize_late
// in main.c), and the time anew before it hears any of them.
enum { PORTS = 3, SECONDS = 6 };

static int listening, early;

int listen(int fd, int backlog)
{
	if (++listening == PORTS)
		early = SECONDS;
	return syscall(SYS_listen, fd, backlog);
}

time_t time(time_t *also)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME_COARSE, &now);
	now.tv_sec -= early;
	early = 0;
	if (also)
		*also = now.tv_sec;
	return now.tv_sec;
}
