package main

import (
	"os"
	"path/filepath"
	"strings"
)

// shellConsole is the default TTY of the debug shell in antler-console.service.
const shellConsole = "ttyAMA0"

// configureShellTTY moves the debug shell to the kernel's console if that is not shellConsole, as with a Raspberry
// Pi's screen. It must run before systemd starts, because systemd reads its units only once.
func configureShellTTY(active, run string) error {
	text, err := os.ReadFile(active)
	if err != nil {
		return err
	}
	consoles := strings.Fields(string(text))
	if len(consoles) == 0 {
		return nil
	}
	console := consoles[len(consoles)-1] // the last one is /dev/console
	if console == "tty0" {
		console = "tty1" // tty0 is an alias for the foreground terminal, initially tty1
	}
	if console == shellConsole {
		return nil
	}
	return writeAtomic(filepath.Join(run, "systemd/system/antler-console.service.d/console.conf"), []byte("[Service]\nTTYPath=/dev/"+console+"\n"))
}
