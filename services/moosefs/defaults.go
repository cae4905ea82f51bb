package moosefs

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"antler/api/config"
)

// Since 4.57, MooseFS starts with the storage classes "2CP" and "3CP", and the root of a new file system has 2CP: two
// copies on two chunkservers (storageclass.c). New files inherit the class of their directory, so the root's class is
// the default for everything that does not override it.

// defaultClass returns the storage class for a number of copies.
func defaultClass(copies int) string {
	switch copies {
	case 2, 3:
		return strconv.Itoa(copies) + "CP"
	default:
		return "antler-" + strconv.Itoa(copies)
	}
}

// SetDefaults ensures that new data below the root gets the configured number of copies and trash time. It changes
// only the settings that differ, and never touches existing files, which may have their own class.
func SetDefaults(ctx context.Context, run Runner, mount string, storage config.Storage) error {
	have, err := rootAttribute(ctx, run, mount, "mfsgetsclass")
	if err != nil {
		return err
	}

	if class := defaultClass(storage.Copies); have != class {
		// A file system from an earlier MooseFS lacks even 2CP and 3CP.
		err = ensureClass(ctx, run, mount, class, storage.Copies)
		if err != nil {
			return err
		}

		_, err = run.Run(ctx, "mfssetsclass", class, mount)
		if err != nil {
			return fmt.Errorf("set default storage class %s: %w", class, err)
		}
	}

	return setTrashTime(ctx, run, mount, time.Duration(storage.TrashTime)*time.Second)
}

// setTrashTime sets the root's trash time, rounded up to whole hours as MooseFS requires.
func setTrashTime(ctx context.Context, run Runner, mount string, trash time.Duration) error {
	hours := strconv.Itoa(int((trash + time.Hour - 1) / time.Hour))

	have, err := rootAttribute(ctx, run, mount, "mfsgettrashretention")
	if err != nil {
		return err
	}

	// The value looks like "24 (1d)".
	if current, _, _ := strings.Cut(have, " "); current == hours {
		return nil
	}

	_, err = run.Run(ctx, "mfssettrashretention", hours, mount)
	if err != nil {
		return fmt.Errorf("set trash time to %s hours: %w", hours, err)
	}

	return nil
}

// ensureClass creates the storage class if it does not exist.
func ensureClass(ctx context.Context, run Runner, mount, class string, copies int) error {
	out, err := run.Run(ctx, "mfslistsclass", "-M", mount)
	if err != nil {
		return fmt.Errorf("list storage classes: %w", err)
	}

	for line := range strings.Lines(out) {
		if strings.TrimSpace(line) == class {
			return nil
		}
	}

	_, err = run.Run(ctx, "mfscreatesclass", "-M", mount, "-K", strconv.Itoa(copies), class)
	if err != nil {
		return fmt.Errorf("create storage class %s: %w", class, err)
	}

	return nil
}

// errUnexpectedOutput is returned if a MooseFS tool prints an unknown format.
var errUnexpectedOutput = errors.New("unexpected output")

// rootAttribute runs a MooseFS tool on the mount's root and returns the value from its output, "MOUNT: VALUE".
func rootAttribute(ctx context.Context, run Runner, mount, tool string) (string, error) {
	out, err := run.Run(ctx, tool, mount)
	if err != nil {
		return "", fmt.Errorf("read storage defaults: %w", err)
	}

	value, found := strings.CutPrefix(strings.TrimSpace(out), mount+": ")
	if !found {
		return "", fmt.Errorf("read storage defaults: %s: %w: %q", tool, errUnexpectedOutput, out)
	}

	return value, nil
}
