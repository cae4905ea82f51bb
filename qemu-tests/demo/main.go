// Command demo demonstrates a failover. `demo up` boots three nodes in QEMU, cuts the power of the active node while a
// client writes, and leaves the cluster running. `demo down` stops it.
//
// The machines and their switch belong to a background process, `demo serve`, which outlives `demo up`.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
)

const (
	build = "build"
	dir   = build + "/demo"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	err := run(ctx, os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) != 1 {
		return errors.New("usage: demo up | down")
	}

	switch args[0] {
	case "up":
		return up(ctx)
	case "down":
		return down()
	case "serve":
		return serve(ctx)
	}

	return fmt.Errorf("unknown command %q: demo up | down", args[0])
}

func path(name string) string { return filepath.Join(dir, name) }
