package main

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// locks are the two independent kinds of file lock: BSD (flock) and POSIX (fcntl).
var locks = []struct {
	name string
	take func(file *os.File) error
}{
	{"flock", func(file *os.File) error { return unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB) }},
	{"fcntl", func(file *os.File) error {
		return unix.FcntlFlock(file.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
	}},
}

// lock tries to take both locks of a file and prints the results. With keep, it holds them until SIGTERM.
func lock(path string, keep bool) error {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer file.Close()

	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)

	for _, l := range locks {
		err = l.take(file)

		switch {
		case err == nil:
			fmt.Print(l.name, " taken ")
		case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EACCES):
			fmt.Print(l.name, " held ")
		default:
			return fmt.Errorf("%s: %w", l.name, err)
		}
	}

	fmt.Println()

	if keep {
		<-stop
	}

	return nil
}
