//go:build vm

package kubernetes

import (
	"strings"

	"antler/api/config"
	"antler/qemu-tests/lab"
	"antler/services/kubernetes/csidriver"
)

// sanity runs csi-sanity on a node that is not active, over the socket that kubelet uses.
func (k *testCase) sanity() {
	const report = "/run/csi-sanity.report"

	socket := csidriver.SocketPath(config.DefaultKubeletDir)
	k.run("%s/csi-sanity %s %s/sanity %s > /run/csi-sanity.log 2>&1; true", lab.ProgramDir, socket, config.DefaultKubeletDir, report)

	states := map[string]int{}

	for line := range strings.Lines(k.run("cat %s", report)) {
		state, rest, found := strings.Cut(strings.TrimSpace(line), "\t")
		if !found {
			continue
		}

		name, problem, _ := strings.Cut(rest, "\t")
		states[state]++

		switch state {
		case "passed":
		case "pending":
			// The test is disabled upstream in csi-test.
			k.cluster.Logf("pending in csi-test: %s", name)
		default:
			k.fail("%s: %s: %s", state, name, problem)
		}
	}

	for state, count := range states {
		k.result.Figures[state] = count
	}

	if states["passed"] < 90 {
		k.fail("only %d tests ran and passed: %s", states["passed"], k.run("tail -n 30 /run/csi-sanity.log"))
	}

	k.checkNoMounts()
}

// checkNoMounts checks that no FUSE mount remains below kubelet's directory.
func (k *testCase) checkNoMounts() {
	left := k.run("grep ' %s/' /proc/self/mountinfo; true", config.DefaultKubeletDir)
	if strings.Contains(left, " - fuse") {
		k.fail("leftover mounts below %s: %s", config.DefaultKubeletDir, left)
	}
}
