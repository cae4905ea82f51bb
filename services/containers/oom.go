package containers

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"antler/api/resources"
)

// OOM score adjustments of running MooseFS processes. Kubelet gives Guaranteed pods -997 (pkg/kubelet/qos).
//
// They are applied to the process and are not part of the spec, because a changed digest would restart it.
const (
	// daemonOOMScore leaves a daemon killable, because it is restarted and may be the cause of the shortage.
	daemonOOMScore = -998
	// mountOOMScore exempts mfsmount from the OOM killer, because its pods would keep a dead mount.
	mountOOMScore = -1000
)

// oomProtector is implemented by a Runtime whose tasks are processes of this host.
type oomProtector interface {
	// LowerOOMScore lowers the OOM score adjustment of the running task to score.
	LowerOOMScore(name string, score int) error
}

var _ oomProtector = (*Containerd)(nil)

// protect lowers the OOM score of the running task once, whether it was started or adopted. A failure, such as a
// missing CAP_SYS_RESOURCE, leaves the score of the spec in place.
func (sv *supervisor) protect(want *resources.ContainerSpecSpec) {
	protector, capable := sv.runtime.(oomProtector)
	if !capable || sv.task == nil || sv.task == sv.protected || want == nil || want.OOMScoreAdj >= 0 {
		return
	}

	sv.protected = sv.task

	score := daemonOOMScore
	if want.Fuse {
		score = mountOOMScore
	}

	err := protector.LowerOOMScore(sv.name, score)
	if err != nil {
		sv.logger.Warn("the OOM killer may choose this process before pods", zap.Error(err))
	}
}

// LowerOOMScore implements oomProtector. It does nothing if the process has exited or is not visible to antlerd.
func (c *Containerd) LowerOOMScore(name string, score int) error {
	p := c.live.get(name).process
	if p == nil || !p.alive() {
		return nil
	}

	return lowerOOMScore(fmt.Sprintf("/proc/%d/oom_score_adj", p.pid), score)
}

// lowerOOMScore writes score to an oom_score_adj file, unless that holds a lower one.
func lowerOOMScore(path string, score int) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	current, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || current <= score {
		return err
	}

	return os.WriteFile(path, []byte(strconv.Itoa(score)), 0)
}
