package debian

import (
	"errors"
	"fmt"
	"os/exec"
)

// CheckHost verifies that the host can build a root file system, before minutes are spent on the build. uid is the
// user's ID, and tools are the required programs.
func CheckHost(uid int, tools []string) error {
	if uid != 0 {
		return errors.New("the root file system has files owned by several users: run this as root")
	}
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("%s is not installed: run scripts/install-packages", tool)
		}
	}
	return nil
}
