// SPDX-License-Identifier: GPL-2.0-only

#include "antler_reconnect.h"

#include <errno.h>
#include <time.h>
#include <unistd.h>

#include "antler_dial.h"

static struct antler_dialer dialer;

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t reconnected = PTHREAD_COND_INITIALIZER;
static _Atomic unsigned reconnections;

int antler_reconnect_dial(int *sock, pthread_mutex_t *lock, uint32_t source, uint32_t ip, uint16_t port, int timeout_ms)
{
	close(*sock);
	*sock = -1;
	pthread_mutex_unlock(lock);

	int connected = antler_dial(&dialer, source, ip, port, timeout_ms);

	// The next call may be for another address.
	antler_dial_cancel(&dialer);
	pthread_mutex_lock(lock);
	return *sock = connected;
}

void antler_reconnect_done(void)
{
	if (dialer.began == 0)
		return;
	antler_dial_reset(&dialer);
	pthread_mutex_lock(&mutex);
	reconnections++;
	pthread_cond_broadcast(&reconnected);
	pthread_mutex_unlock(&mutex);
}

unsigned antler_reconnect_count(void)
{
	return reconnections;
}

void antler_reconnect_delay(uint64_t usec)
{
	// Comparing with the count of the previous delay also catches a reconnection just before this call.
	static __thread unsigned seen;
	struct timespec deadline;

	clock_gettime(CLOCK_MONOTONIC, &deadline);
	usec += deadline.tv_nsec / 1000;
	deadline.tv_sec += usec / 1000000;
	deadline.tv_nsec = usec % 1000000 * 1000;

	pthread_mutex_lock(&mutex);
	while (seen == reconnections && pthread_cond_clockwait(&reconnected, &mutex, CLOCK_MONOTONIC, &deadline) != ETIMEDOUT)
		;
	seen = reconnections;
	pthread_mutex_unlock(&mutex);
}
