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

const ExportCommand = "export-backup"

// exportBackup copies a backup into the volume that the configuration names.
//
// Another process does it. Whoever closes a file on MooseFS waits for a master, and each program that antlerd starts closes
// all that antlerd has open: drbdsetup would wait for the master that it is to make way for. Nobody waits for a directory.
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

	// Pdeathsig counts from the end of this thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	var said strings.Builder

	cmd := exec.CommandContext(ctx, "/proc/self/exe", ExportCommand, "--keep", strconv.Itoa(settings.Keep), backup.Path)
	cmd.Stdin, cmd.Stderr = data, &said
	cmd.SysProcAttr = &unix.SysProcAttr{Setpgid: true, Pdeathsig: unix.SIGKILL}

	err = cmd.Start()
	if err == nil {
		// It has antlerd's own claim to the processor and to memory, which is for keeping the lease.
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte("0"), 0)
		_ = unix.Setpriority(unix.PRIO_PGRP, cmd.Process.Pid, 0)
		err = cmd.Wait()
	}

	if err != nil {
		// Names that a pod has chosen may be in it, and the API takes nothing but UTF-8.
		return fmt.Errorf("write to volume %s: %w: %.300q", settings.Volume, err, strings.TrimSpace(said.String()))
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
