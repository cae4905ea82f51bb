package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// realRunc is Debian's runc.
const realRunc = "/usr/sbin/runc"

// runc runs Debian's runc, after removing from a new container's configuration what this host cannot grant.
func runc(args []string) error {
	if i := slices.Index(args, "--bundle"); slices.Contains(args, "create") && i >= 0 && i+1 < len(args) {
		if err := fitBundle(filepath.Join(args[i+1], "config.json")); err != nil {
			return fmt.Errorf("fit the container to this host: %w", err)
		}
	}

	return unix.Exec(realRunc, append([]string{"runc"}, args...), os.Environ())
}

func fitBundle(path string) error {
	var (
		spec  specs.Spec
		files unix.Rlimit
	)

	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	controllers, err := os.ReadFile("/sys/fs/cgroup/cgroup.controllers")
	if err = errors.Join(err, json.Unmarshal(content, &spec), unix.Getrlimit(unix.RLIMIT_NOFILE, &files)); err != nil {
		return err
	}

	// A controller that the host has bound to cgroup v1 is not available in v2.
	if spec.Linux != nil && spec.Linux.Resources != nil && !slices.Contains(strings.Fields(string(controllers)), "cpu") {
		delete(spec.Linux.Resources.Unified, "cpu.weight")
	}

	if allowed, _ := unix.PrctlRetInt(unix.PR_CAPBSET_READ, unix.CAP_SYS_RESOURCE, 0, 0, 0); allowed != 1 && spec.Process != nil {
		spec.Process.OOMScoreAdj = nil

		for i, limit := range spec.Process.Rlimits {
			if limit.Type == "RLIMIT_NOFILE" {
				spec.Process.Rlimits[i].Soft, spec.Process.Rlimits[i].Hard = min(limit.Soft, files.Max), min(limit.Hard, files.Max)
			}
		}
	}

	if content, err = json.Marshal(spec); err != nil {
		return err
	}

	return os.WriteFile(path, content, 0o644)
}
