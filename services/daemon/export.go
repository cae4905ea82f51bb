package daemon

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"antler/services/mfs/files"
)

// ExportCommand is the antlerd subcommand that calls ExportBackup.
const ExportCommand = "export-backup"

// exportBackup copies a backup into the configured volume.
//
// The copy runs in a child process, so that antlerd never has a MooseFS file open. Closing such a file blocks until a
// master answers, and every process that antlerd starts closes its inherited descriptors on exec. During a failover,
// drbdsetup would then wait for the master that needs it in order to start. Directories do not block.
func (d *antlerd) exportBackup(ctx context.Context, backup files.Source) error {
	settings := d.config.Cluster.Metadata.Backup

	found, err := d.volumes.Get(ctx, settings.Volume)
	if err != nil {
		return err
	}

	data, err := d.volumes.OpenData(ctx, found.Name, found.ID)
	if err != nil {
		return err
	}
	defer data.Close()

	// Pdeathsig fires when the parent thread exits, so pin the thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	var stderr strings.Builder

	cmd := exec.CommandContext(ctx, "/proc/self/exe", ExportCommand, "--keep", strconv.Itoa(settings.Keep), backup.Path)
	cmd.Stdin, cmd.Stderr = data, &stderr
	cmd.SysProcAttr = &unix.SysProcAttr{Setpgid: true, Pdeathsig: unix.SIGKILL}

	err = cmd.Start()
	if err == nil {
		// The child inherits antlerd's CPU priority and OOM score, which are meant for lease renewal. Reset them.
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte("0"), 0)
		_ = unix.Setpriority(unix.PRIO_PGRP, cmd.Process.Pid, 0)
		err = cmd.Wait()
	}

	if err != nil {
		// The output may contain file names chosen by a pod. Quote it, because the API accepts only UTF-8.
		return fmt.Errorf("write to volume %s: %w: %.300q", settings.Volume, err, strings.TrimSpace(stderr.String()))
	}

	return nil
}

// ExportBackup is the child process of exportBackup. It copies a backup into the directory that is open as standard
// input, and prunes that directory to the newest keep backups.
func ExportBackup(backup string, keep int) error {
	to, err := os.OpenRoot("/proc/self/fd/0")
	if err != nil {
		return err
	}
	defer func() { _ = to.Close() }()

	return files.Export(backup, to, keep)
}
