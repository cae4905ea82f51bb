package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// systemctlSocket is where the init accepts a command's arguments, and answers with an error text or "".
const systemctlSocket = "/run/systemctl.sock"

var errUsage = errors.New("a machine of the native lab knows: start|stop|restart|is-active UNIT, kill [--signal=NAME] UNIT, poweroff, reboot")

// systemctl has the init execute a command.
func systemctl(args []string) error {
	conn, err := net.Dial("unix", systemctlSocket)
	if err != nil {
		return err
	}
	defer conn.Close()

	var failure string

	if err = errors.Join(json.NewEncoder(conn).Encode(args), json.NewDecoder(conn).Decode(&failure)); err != nil || failure == "" {
		return err
	}

	return errors.New(failure)
}

func (s *system) serveSystemctl() error {
	listener, err := net.Listen("unix", systemctlSocket)
	if err != nil {
		return err
	}

	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}

			go s.answer(conn)
		}
	}()

	return nil
}

func (s *system) answer(conn net.Conn) {
	defer conn.Close()

	var (
		args    []string
		failure string
	)

	err := json.NewDecoder(conn).Decode(&args)
	if err == nil {
		err = s.execute(args)
	}

	if err != nil {
		failure = err.Error()
	}

	_ = json.NewEncoder(conn).Encode(failure)
}

func (s *system) execute(args []string) error {
	signal := unix.SIGTERM

	args = slices.DeleteFunc(args, func(arg string) bool {
		name, found := strings.CutPrefix(arg, "--signal=")
		if found {
			signal = unix.SignalNum("SIG" + strings.TrimPrefix(name, "SIG"))
		}

		return found || arg == "-q" || arg == "--no-block"
	})

	if code, found := map[string]int{"poweroff": 0, "reboot": rebootCode}[strings.Join(args, " ")]; found {
		select {
		case s.halt <- code:
		default:
		}

		return nil
	}

	if len(args) != 2 || signal == 0 {
		return errUsage
	}

	i := slices.IndexFunc(s.units[1:], func(u *unit) bool { return u.name == strings.TrimSuffix(args[1], ".service") })
	if i < 0 {
		return fmt.Errorf("there is no unit %s", args[1])
	}

	return s.control(args[0], s.units[1+i], signal)
}

func (s *system) control(verb string, u *unit, signal unix.Signal) error {
	switch verb {
	case "start":
		return s.start(u)
	case "stop":
		s.stop(u)

		return nil
	case "restart":
		s.stop(u)

		return s.start(u)
	case "kill", "is-active":
		p := s.processOf(u)
		if p == nil {
			return fmt.Errorf("%s is not running", u.name)
		}

		if verb == "is-active" {
			return nil
		}

		return unix.Kill(-p.pid, signal)
	}

	return errUsage
}
