package moosefs

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"antler/api/resources"
)

const (
	// mountInterval is how often mounts are probed. While a running mount does not answer, as during its startup,
	// mountStartInterval applies instead.
	mountInterval      = 5 * time.Second
	mountStartInterval = 250 * time.Millisecond
	// mountProbeTimeout bounds one probe. A mount without a master blocks until clientIOTimeout.
	mountProbeTimeout = 2 * time.Second
)

// MountProber checks whether a MooseFS mount exists and responds.
type MountProber interface {
	// Probe reports whether a FUSE file system is mounted at path. It returns an error if the mount does not respond
	// before ctx is done.
	Probe(ctx context.Context, path string) (mounted bool, err error)
}

// MountStatusController watches the mounts of this node.
type MountStatusController struct {
	Prober MountProber
	// Paths maps container names to their mount points.
	Paths map[string]string
	// VolumeDir holds the per-volume mounts: constants.VolumeMountDir.
	VolumeDir string
	// Healer, if set, restarts hung mounts.
	Healer *MountHealer
}

// Name implements controller.Controller.
func (*MountStatusController) Name() string { return "moosefs.MountStatusController" }

// Inputs implements controller.Controller.
func (*MountStatusController) Inputs() []controller.Input {
	return []controller.Input{{
		Namespace: resources.Namespace,
		Type:      resources.ContainerStatusType,
		Kind:      controller.InputWeak,
	}, {
		Namespace: resources.Namespace,
		Type:      resources.VolumeMountSpecType,
		Kind:      controller.InputWeak,
	}}
}

// Outputs implements controller.Controller.
func (*MountStatusController) Outputs() []controller.Output {
	return []controller.Output{{Type: resources.MountStatusType, Kind: controller.OutputExclusive}}
}

// Run implements controller.Controller.
func (c *MountStatusController) Run(ctx context.Context, r controller.Runtime, _ *zap.Logger) error {
	timer := time.NewTimer(mountInterval)
	defer timer.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-timer.C:
		}

		next, err := c.reconcile(ctx, r)
		if err != nil {
			return err
		}

		timer.Reset(next)
		r.ResetRestartBackoff()
	}
}

func (c *MountStatusController) reconcile(ctx context.Context, r controller.Runtime) (time.Duration, error) {
	r.StartTrackingOutputs()

	mounts, err := c.mounts(ctx, r)
	if err != nil {
		return 0, err
	}

	next := mountInterval

	statuses := c.probeAll(ctx, mounts)
	if c.Healer != nil {
		c.Healer.heal(ctx, mounts, statuses)
	}

	for name, spec := range statuses {
		if !spec.Alive && mounts[name].container.Running {
			next = mountStartInterval
		}

		err = safe.WriterModify(ctx, r, resources.NewMountStatus(name), func(res *resources.MountStatus) error {
			*res.TypedSpec() = spec

			return nil
		})
		if err != nil {
			return 0, fmt.Errorf("write status of mount %s: %w", spec.Path, err)
		}
	}

	return next, safe.CleanupOutputs[*resources.MountStatus](ctx, r)
}

// mount is a mount to probe.
type mount struct {
	path, volume string
	container    resources.ContainerStatusSpec
}

// mounts returns the mounts that have a container, by container name.
func (c *MountStatusController) mounts(ctx context.Context, r controller.Reader) (map[string]mount, error) {
	known := map[string]mount{}
	for name, path := range c.Paths {
		known[name] = mount{path: path}
	}

	volumes, err := safe.ReaderListAll[*resources.VolumeMountSpec](ctx, r)
	if err != nil {
		return nil, fmt.Errorf("list volume mounts: %w", err)
	}

	for v := range volumes.All() {
		id := v.Metadata().ID()
		known[VolumeMountContainer(id)] = mount{path: volumeMountPath(c.VolumeDir, id), volume: v.TypedSpec().Volume}
	}

	statuses, err := safe.ReaderListAll[*resources.ContainerStatus](ctx, r)
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}

	out := map[string]mount{}

	for status := range statuses.All() {
		name := status.Metadata().ID()

		if m, ok := known[name]; ok {
			m.container = *status.TypedSpec()
			out[name] = m
		}
	}

	return out, nil
}

// probeAll probes the mounts concurrently, so that one that hangs does not delay the others.
func (c *MountStatusController) probeAll(ctx context.Context, mounts map[string]mount) map[string]resources.MountStatusSpec {
	var (
		group sync.WaitGroup
		mu    sync.Mutex
		out   = map[string]resources.MountStatusSpec{}
	)

	for name, m := range mounts {
		group.Go(func() {
			spec := c.probe(ctx, m)

			mu.Lock()
			defer mu.Unlock()

			out[name] = spec
		})
	}

	group.Wait()

	return out
}

func (c *MountStatusController) probe(ctx context.Context, m mount) resources.MountStatusSpec {
	out := resources.MountStatusSpec{Path: m.path, Volume: m.volume, PID: m.container.PID, Error: m.container.Error}
	if !m.container.Running {
		return out
	}

	ctx, cancel := context.WithTimeout(ctx, mountProbeTimeout)
	defer cancel()

	mounted, err := c.Prober.Probe(ctx, m.path)
	out.Mounted, out.Alive = mounted, mounted && err == nil

	if err != nil {
		out.Error = err.Error()
	}

	return out
}

// HostMounts probes mounts on this host.
type HostMounts struct {
	mu   sync.Mutex
	busy map[string]chan error
}

// fuseMagic is the type of a FUSE file system in statfs(2).
const fuseMagic = 0x65735546

// errNoMaster gives the most likely reason why a mount does not respond.
var errNoMaster = errors.New("mount is not responding: it has no connection to a master")

// Probe implements MountProber. A statfs call that hangs occupies a thread, so at most one runs per path.
func (h *HostMounts) Probe(ctx context.Context, path string) (bool, error) {
	h.mu.Lock()

	if h.busy == nil {
		h.busy = map[string]chan error{}
	}

	done, inFlight := h.busy[path]
	if !inFlight {
		done = make(chan error, 1)
		h.busy[path] = done

		go func() { done <- statMount(path) }()
	}
	h.mu.Unlock()

	var err error

	select {
	case <-ctx.Done():
		// Only a FUSE mount can hang, so the path is mounted.
		return true, fmt.Errorf("%w (%s)", errNoMaster, path)
	case err = <-done:
	}

	h.mu.Lock()
	delete(h.busy, path)
	h.mu.Unlock()

	if errors.Is(err, errNotMounted) {
		return false, nil
	}

	return true, err
}

var errNotMounted = errors.New("nothing is mounted")

func statMount(path string) error {
	var stat unix.Statfs_t

	err := unix.Statfs(path, &stat)
	if err != nil {
		return fmt.Errorf("statfs %s: %w", path, err)
	}

	if stat.Type != fuseMagic {
		return errNotMounted
	}

	return nil
}
