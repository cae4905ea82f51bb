// SPDX-License-Identifier: GPL-2.0-only

// Tests patches/81-private-settings.patch.

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cfg.h"

int main(void)
{
	char path[] = "settings-XXXXXX";
	int fd = mkstemp(path);

	assert(dprintf(fd, "AUTH_CODE = secret\nEXPORTS_FILENAME = %s\nTOPOLOGY_FILENAME = %s\n", path, path) > 0);
	assert(cfg_load(path, 0));

	char *code = cfg_getstr("AUTH_CODE", ""), *setting = cfg_getdefaultstr("TOPOLOGY_FILENAME");
	cfg_buff *file = cfg_getdefaultfile("TOPOLOGY_FILENAME", 1000);

	assert(strcmp(code, "secret") == 0 && setting && file);
	assert(!cfg_getdefaultstr("AUTH_CODE") && !cfg_getdefaultfile("EXPORTS_FILENAME", 1000));

	free(code);
	free(setting);
	free(file);
	cfg_term();
	return unlink(path);
}
