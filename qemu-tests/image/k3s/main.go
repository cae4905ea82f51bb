// Command k3s stands in for k3s in the test of how the image starts it: the real one is
// not to be had where the tests run. It says what it was given, and stays until it is told
// to end.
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

	// Pods would write to the node's own disk below a mount that is not there.
	var mount unix.Statfs_t

	err = unix.Statfs(constants.MountPath, &mount)
	fmt.Printf("stand-in: the mount is FUSE: %t, error: %v\n", mount.Type == unix.FUSE_SUPER_MAGIC, err)

	told := make(chan os.Signal, 1)
	signal.Notify(told, syscall.SIGTERM)
	<-told
	fmt.Println("stand-in: told to end")
}
