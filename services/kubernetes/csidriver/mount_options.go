package csidriver

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// bindOptions maps the StorageClass and PersistentVolume mount options that a bind mount supports to mount_setattr(2)
// attributes. They apply to the pod's bind mount in both modes.
func bindOptions() map[string]uint64 {
	return map[string]uint64{
		"ro": unix.MOUNT_ATTR_RDONLY, "rw": 0, "nosuid": unix.MOUNT_ATTR_NOSUID, "nodev": unix.MOUNT_ATTR_NODEV,
		"noexec": unix.MOUNT_ATTR_NOEXEC, "noatime": unix.MOUNT_ATTR_NOATIME, "relatime": unix.MOUNT_ATTR_RELATIME,
		"nodiratime": unix.MOUNT_ATTR_NODIRATIME,
	}
}

// mfsOption validates the value of an mfsmount option.
type mfsOption func(value string) error

// mfsOptions returns the mfsmount(8) options allowed for a per-volume mount, with the ranges that mfsmount accepts
// unchanged. It omits the options that the cluster controls: the master's address, the client's identity, write
// durability (mfsfsyncmintime), and how long a mount waits for a master (mfsioretries, mfstimeout).
func mfsOptions() map[string]mfsOption {
	seconds := floatIn(0, 86400)

	return map[string]mfsOption{
		"mfscachemode":        oneOf("AUTO", "NO", "YES", "DIRECT"),
		"mfswritecachesize":   integerIn(16, 2048),
		"mfsreadaheadsize":    integerIn(16, 2048),
		"mfsreadaheadleng":    integerIn(128<<10, 2<<20),
		"mfsreadaheadtrigger": integerIn(128<<10, 1<<30),
		"mfsattrcacheto":      seconds,
		"mfsxattrcacheto":     seconds,
		"mfsentrycacheto":     seconds,
		"mfsdirentrycacheto":  seconds,
		"mfsnegentrycacheto":  seconds,
		"mfssymlinkcacheto":   seconds,
		"mfsgroupscacheto":    seconds,
		"mfsnoxattrs":         noValue,
		"mfsnoposixlocks":     noValue,
		"mfsnobsdlocks":       noValue,
	}
}

func oneOf(values ...string) mfsOption {
	return func(value string) error {
		if !slices.Contains(values, value) {
			return fmt.Errorf("%.50q is not one of %s", value, strings.Join(values, ", "))
		}

		return nil
	}
}

func integerIn(minimum, maximum uint64) mfsOption {
	return func(value string) error {
		n, err := strconv.ParseUint(value, 10, 64)
		if err != nil || n < minimum || n > maximum {
			return fmt.Errorf("%.50q is not an integer in %d..%d", value, minimum, maximum)
		}

		return nil
	}
}

// floatIn accepts only digits and a decimal point: no sign, exponent or "inf".
func floatIn(minimum, maximum float64) mfsOption {
	return func(value string) error {
		n, err := strconv.ParseFloat(value, 64)
		if err != nil || n < minimum || n > maximum || strings.Trim(value, "0123456789.") != "" {
			return fmt.Errorf("%.50q is not a number in %g..%g, such as 0.5", value, minimum, maximum)
		}

		return nil
	}
}

func noValue(value string) error {
	if value != "" {
		return fmt.Errorf("takes no value, got %.50q", value)
	}

	return nil
}

// parseOptions splits mount options into bind mount attributes and, in mode MountVolume, mfsmount options. It rejects
// any other option with an error that names it and lists the supported ones.
func parseOptions(field string, options []string, mode MountMode) (attributes uint64, mfs []string, err error) {
	binds, checks, seen := bindOptions(), mfsOptions(), map[string]bool{}

	for i, option := range options {
		if attribute, ok := binds[option]; ok {
			attributes |= attribute

			continue
		}

		name, value, _ := strings.Cut(option, "=")
		check, known := checks[name]

		switch {
		case known && mode != MountVolume:
			return 0, nil, invalid("%s[%d]: %.50q is an mfsmount option, but the volume uses the node-wide mount: use %s, or set the parameter %s: %s",
				field, i, name, optionNames(binds), paramMountMode, MountVolume)
		case !known && mode == MountVolume:
			return 0, nil, invalid("%s[%d]: %.50q is not supported: use %s, %s", field, i, option, optionNames(binds), optionNames(checks))
		case !known:
			return 0, nil, invalid("%s[%d]: %.50q is not supported: use %s", field, i, option, optionNames(binds))
		case seen[name]:
			return 0, nil, invalid("%s[%d]: %s is specified twice: remove one", field, i, name)
		}

		if err := check(value); err != nil {
			return 0, nil, invalid("%s[%d]: %s: %v", field, i, name, err)
		}

		// mfsmount would treat "mfsnoxattrs=" as a different option.
		if value == "" {
			option = name
		}

		seen[name], mfs = true, append(mfs, option)
	}

	return attributes, mfs, nil
}

func optionNames[V any](options map[string]V) string {
	return strings.Join(slices.Sorted(maps.Keys(options)), ", ")
}
