package csidriver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/resources"
)

// podMountInterval is how often the mount table is read. A change of a MooseFS mount also causes a read.
const podMountInterval = 5 * time.Second

// PodMountController reports the pods of this node that have volumes mounted, and which of them are stale. It reads
// the mount table, so a restart of antlerd loses nothing.
type PodMountController struct {
	KubeletDir string
	// List is Mounter.List.
	List func() ([]Mount, error)
}

// Name implements controller.Controller.
func (*PodMountController) Name() string { return "kubernetes.PodMountController" }

// Inputs implements controller.Controller.
func (*PodMountController) Inputs() []controller.Input {
	return []controller.Input{safe.Input[*resources.MountStatus](controller.InputWeak)}
}

// Outputs implements controller.Controller.
func (*PodMountController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.PodMountStatusType, Kind: controller.OutputExclusive}}
}

// Run implements controller.Controller.
func (c *PodMountController) Run(ctx context.Context, r controller.Runtime, _ *zap.Logger) error {
	ticker := time.NewTicker(podMountInterval)
	defer ticker.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-ticker.C:
		}

		// Kubelet's directory may not exist yet.
		mounts, err := c.List()
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("list the mounts of pods: %w", err)
		}

		r.StartTrackingOutputs()

		for uid, pod := range podMounts(c.KubeletDir, mounts) {
			err = safe.WriterModify(ctx, r, resources.NewPodMountStatus(uid), func(res *resources.PodMountStatus) error {
				*res.TypedSpec() = pod

				return nil
			})
			if err != nil {
				return fmt.Errorf("report the mounts of pod %s: %w", uid, err)
			}
		}

		if err = safe.CleanupOutputs[*resources.PodMountStatus](ctx, r); err != nil {
			return fmt.Errorf("remove the statuses of departed pods: %w", err)
		}

		r.ResetRestartBackoff()
	}
}

// podTarget matches a target path below kubelet's directory, and captures the pod's UID and the PersistentVolume.
var podTarget = regexp.MustCompile(`^/pods/([^/]+)/volumes/kubernetes\.io~csi/([^/]+)/mount$`)

// podMounts groups this driver's mounts by the UID of their pod.
func podMounts(kubeletDir string, mounts []Mount) map[string]resources.PodMountStatusSpec {
	pods := map[string]resources.PodMountStatusSpec{}

	for _, m := range mounts {
		match := podTarget.FindStringSubmatch(strings.TrimPrefix(m.Path, kubeletDir))
		if match == nil || !publishedByDriver(m.Path) {
			continue
		}

		pod := pods[match[1]]
		pods[match[1]] = resources.PodMountStatusSpec{Volumes: append(pod.Volumes, match[2]), Stale: pod.Stale || m.Stale}
	}

	return pods
}

// publishedByDriver reports whether kubelet's record beside the target names this driver. The FUSE mounts of other
// drivers look stale, because they do not come from this node's mfsmount.
func publishedByDriver(target string) bool {
	var record struct {
		DriverName string `json:"driverName"`
	}

	content, err := os.ReadFile(filepath.Join(filepath.Dir(target), "vol_data.json"))

	return err == nil && json.Unmarshal(content, &record) == nil && record.DriverName == DriverName
}
