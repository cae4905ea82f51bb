// Command antlerctl is the command-line client for Antler clusters. Run `antlerctl --help` for its commands.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/term"

	"antler/cmd/antlerctl/command"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)

	env := command.Environment{
		Out:    os.Stdout,
		Err:    os.Stderr,
		Getenv: os.Getenv,
		Now:    time.Now,
	}
	if term.IsTerminal(int(os.Stdin.Fd())) && term.IsTerminal(int(os.Stderr.Fd())) {
		env.Terminal = os.Stdin
	}

	code := command.Execute(ctx, env, os.Args[1:])

	stop()
	os.Exit(code)
}
