// Command k3s stands in for k3s in the test of how the image starts it, because the real k3s is not available where
// the tests run. It prints its arguments and settings, and runs until it receives SIGTERM.
package main

import (
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"antler/api/constants"
)

func main() {
	fmt.Printf("stand-in: started as %s\n", strings.Join(os.Args[1:], " "))

	settings, err := os.ReadFile(filepath.Join("/", constants.K3sDropIn))
	if err != nil {
		fmt.Println("stand-in:", err)
		os.Exit(1)
	}

	for line := range strings.Lines(string(settings)) {
		fmt.Print("stand-in: setting ", line)
	}

	// Without the mount, pods would write to the node's local disk.
	var mount unix.Statfs_t

	err = unix.Statfs(constants.MountPath, &mount)
	fmt.Printf("stand-in: the mount is FUSE: %t, error: %v\n", mount.Type == unix.FUSE_SUPER_MAGIC, err)

	err = serveHealth()
	if err != nil {
		fmt.Println("stand-in:", err)
		os.Exit(1)
	}

	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	<-signals
	fmt.Println("stand-in: received SIGTERM")
}
