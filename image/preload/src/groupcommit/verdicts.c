// No "no space" and no "chunk lost" while chunkservers come and go.
//
// Mounts pass those two on to the program at once, and mfsmaster says them too soon:
//
//   - "no space" where all servers of a chunk go away before they have answered a command (chunk_remove_disconnected_chunks
//     in chunks.c), or are not done with reading their disks;
//   - "chunk lost" for up to a second after a chunkserver has registered that has yet to find its chunks
//     (matocsserv_chunks_delays), and while commands.c has something left to repeat.
//
// Until all is settled a client gets the status that means the same "for now". It asks again, and in the end tells the program
// the same error (write_worker in MooseFS's writedata.c, read_worker in readdata.c).
#include "groupcommit.h"

enum { ERROR_CHUNKLOST = 8, ERROR_NOCHUNKSERVERS = 12, ERROR_NOSPACE = 21, ERROR_CSNOTPRESENT = 43 };
// Microseconds. A chunkserver reports each second, and is given up when it hasn't for ten (MATOCS_TIMEOUT).
enum { SETTLED_AFTER = 12 * 1000 * 1000 };

static int64_t settled_at;

// verdicts_put_off: a chunkserver has come or gone, or hasn't told of all its chunks.
void verdicts_put_off(void)
{
	settled_at = microseconds() + SETTLED_AFTER;
}

void verdicts_see_answer(uint8_t *packet)
{
	uint32_t asked = type_of(packet) - 1;
	uint8_t *status = packet + HEADER + 4;

	if (asked != CLTOMA_FUSE_READ_CHUNK && asked != CLTOMA_FUSE_WRITE_CHUNK && asked != CLTOMA_FUSE_TRUNCATE)
		return;
	// id:32 status:8
	if (size_of(packet) != 5 || microseconds() >= settled_at)
		return;
	if (*status == ERROR_NOSPACE)
		*status = ERROR_NOCHUNKSERVERS;
	else if (*status == ERROR_CHUNKLOST)
		*status = ERROR_CSNOTPRESENT;
}
