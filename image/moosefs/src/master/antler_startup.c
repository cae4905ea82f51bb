// SPDX-License-Identifier: GPL-2.0-only

#include "antler_startup.h"

#include "cfg.h"
#include "main.h"

bool antler_startup_over(uint32_t now)
{
	enum { UNKNOWN = -1, DEFAULT_SECONDS = 5 };
	static int seconds = UNKNOWN;

	if (seconds == UNKNOWN)
		seconds = cfg_getuint16("ANTLER_STARTUP_WAIT", DEFAULT_SECONDS);
	return !seconds || now > main_start_time() + seconds;
}
