// No ENOSPC for want of a count.
//
// mfsmaster adds up its chunkservers' free space once a second, and while the sum is nothing it refuses all writes but root's
// (fs_writechunk in filesystem.c). So it is after each start, just when the writes come that have waited. Until it has surely
// counted, all writes are let past that check as root's are. A chunkserver that is full refuses them still.
#include "groupcommit.h"

enum { CHUNKOPFLAG_CANUSERESERVESPACE = 4 };
// Microseconds. A chunkserver that was started as well tells of no space before it has read its disks.
enum { COUNTED_WITHIN = 60 * 1000 * 1000 };

static int chunkservers;
static int64_t counted_by;

// space_see_chunkservers: so many more have registered, or fewer.
void space_see_chunkservers(int more)
{
	if (!chunkservers)
		counted_by = microseconds() + COUNTED_WITHIN;
	chunkservers += more;
}

void space_see_request(uint8_t *packet)
{
	// id:32 inode:32 index:32 flags:8
	if (type_of(packet) == CLTOMA_FUSE_WRITE_CHUNK && size_of(packet) >= 13 && (!chunkservers || microseconds() < counted_by))
		packet[HEADER + 12] |= CHUNKOPFLAG_CANUSERESERVESPACE;
}
