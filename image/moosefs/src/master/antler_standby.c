// SPDX-License-Identifier: GPL-2.0-only

#include "antler_standby.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "config.h"

#include "cfg.h"
#include "mfslog.h"

// main.c exports these functions without declaring them. RM_START is its run mode for "start".
uint8_t wdlock(uint8_t runmode, uint32_t timeout);
void wdunlock(void);
#define RM_START 1

#define MAX_ARGS 64

static pid_t writer;
// writer_start is the pipe on which the writer waits.
static int writer_start = -1;
static char own_name[16];
static struct sigaction own_sigterm;

static bool is_standby(void)
{
	return getenv("ANTLER_STANDBY_DIR") != NULL;
}

void antler_standby_fail(const char *step)
{
	mfs_log(MFSLOG_ERRNO_SYSLOG_STDERR, MFSLOG_ERR, "standby: cannot %s", step);
	_exit(1);
}

// release_stdin closes the start pipe. antlerd treats a process that still has it open as not started.
static void release_stdin(void)
{
	int null = open("/dev/null", O_RDONLY);

	if (null < 0 || dup2(null, STDIN_FILENO) < 0)
		antler_standby_fail("close standard input");
	close(null);
}

static void enter_data_directory(void)
{
	char *path = cfg_getstr("DATA_PATH", DATA_PATH);

	if (chdir(path) < 0)
		antler_standby_fail("change to the data directory");
	free(path);
}

static void await_start(int from)
{
	char byte;

	if (TEMP_FAILURE_RETRY(read(from, &byte, 1)) != 1)
		_exit(0);
	prctl(PR_SET_NAME, own_name);
}

pid_t antler_standby_fork_writer(void)
{
	int ends[2];

	if (!is_standby())
		return fork();
	if (pipe(ends) < 0)
		return -1;
	prctl(PR_GET_NAME, own_name);
	prctl(PR_SET_NAME, "mfsfollower");

	writer = fork();
	if (writer != 0) {
		close(ends[0]);
		writer_start = ends[1];
		return writer;
	}

	close(ends[1]);
	release_stdin();
	await_start(ends[0]);
	close(ends[0]);
	enter_data_directory();
	return 0;
}

static void exit_now(int signal)
{
	(void)signal;
	_exit(0);
}

bool antler_standby_begin(void)
{
	if (!is_standby())
		return false;
	// MooseFS's own handler leaves the signal for the main loop.
	sigaction(SIGTERM, &(struct sigaction){.sa_handler = exit_now}, &own_sigterm);
	return true;
}

// check_writer_lock creates the writer's lock file, and fails if the previous master's writer still holds it.
static void check_writer_lock(void)
{
	int lock = open(".bgwriter.lock", O_RDWR | O_CREAT, 0666);

	if (lock < 0 || lockf(lock, F_TEST, 0) < 0)
		antler_standby_fail("lock .bgwriter.lock");
	close(lock);
}

void antler_standby_end(void)
{
	await_start(STDIN_FILENO);
	release_stdin();
	sigaction(SIGTERM, &own_sigterm, NULL);

	wdunlock();
	enter_data_directory();
	if (wdlock(RM_START, 0) != 0)
		antler_standby_fail("lock the data directory");
	check_writer_lock();

	if (write(writer_start, "", 1) != 1)
		antler_standby_fail("start the background writer");
	close(writer_start);
}

void antler_standby_reset(void)
{
	char *args[MAX_ARGS + 1] = {NULL};
	FILE *cmdline = fopen("/proc/self/cmdline", "r");

	if (cmdline == NULL)
		antler_standby_fail("read the command line");
	for (int i = 0; i < MAX_ARGS; i++) {
		if (getdelim(&args[i], &(size_t){0}, '\0', cmdline) < 0) {
			args[i] = NULL;
			break;
		}
	}

	kill(writer, SIGKILL);
	waitpid(writer, NULL, 0);
	closefrom(STDERR_FILENO + 1);
	execvp(args[0], args);
	antler_standby_fail("execute the program again");
}
