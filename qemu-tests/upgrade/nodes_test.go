//go:build vm

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/image/layout"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
)

// load is about one operation per second. It leaves the host's processors to the node that boots, and keeps the
// read-back short.
var load = lab.Load{Workers: 2, MinThink: 2 * time.Second, Think: 2 * time.Second}

// A workload completes opsBefore operations before its node upgrade starts, and opsAfter once it has finished.
const opsBefore, opsAfter = 30, 10

// upgradeUnderLoad upgrades the node m while a workload runs on the node client.
func (s *suite) upgradeUnderLoad(ctx context.Context, m, client *lab.Machine) error {
	// Without the mount the workload would find no volume.
	err := shell(ctx, client, s.workDir, "true")
	if err != nil {
		return err
	}

	workload, err := client.StartWorkload(ctx, s.workDir+"/during-"+m.Name, uint64(len(s.workloads)+1), load)
	if err != nil {
		return err
	}

	s.workloads = append(s.workloads, workload)
	s.cluster.Logf("%s: the workload runs", client.Name)

	err = workload.AwaitAcknowledged(ctx, time.Time{}, opsBefore)
	if err != nil {
		return err
	}

	err = s.upgrade(ctx, m)
	if err != nil {
		return err
	}

	err = workload.AwaitAcknowledged(ctx, time.Now(), opsAfter)
	if err != nil {
		return err
	}

	err = workload.Stop(ctx)
	if err != nil {
		return err
	}

	workload.Seal()

	gap, _ := history.LongestGap(workload.Ops())
	s.figures["node"], s.figures["operations"], s.figures["gap_ms"] = m.Name, len(workload.Ops()), gap.Milliseconds()
	s.cluster.Logf("%d operations during the upgrade of %s; the longest gap was %.1f s", len(workload.Ops()), m.Name, gap.Seconds())

	return nil
}

// upgrade runs the current `antlerctl node upgrade`, which returns when the node has committed its new slot. Like
// `antlerctl upgrade`, it retries while the cluster cannot spare the node.
func (s *suite) upgrade(ctx context.Context, m *lab.Machine) error {
	var result lab.UpgradeResult

	for {
		err := s.awaitUpgradable(ctx, m)
		if err != nil {
			return err
		}

		s.cluster.Logf("%s: upgrading to %s: write, verify, reboot, trial", m.Name, s.currentVersion)

		err = s.current.RunJSON(ctx, &result, "node", "upgrade", s.currentImage, "-n", m.Name)
		if err == nil {
			break
		}

		if lab.ErrorReason(err) != "NOT_HEALTHY" {
			return err
		}

		s.cluster.Logf("%s: retrying: %v", m.Name, err)
		time.Sleep(retryDelay)
	}

	want := lab.UpgradeResult{Node: m.Name, Version: s.currentVersion, Slot: layout.SlotB, Changed: true}
	if result != want {
		return fmt.Errorf("antlerctl node upgrade reported %+v, want %+v", result, want)
	}

	s.cluster.Logf("%s: upgraded", m.Name)

	// The reboot has unmounted the agent.
	return m.MountAgent(ctx)
}

// awaitUpgradable waits until the node may restart. Meanwhile it speeds up the online verify, which would otherwise
// keep the active node from restarting for up to ten minutes.
func (s *suite) awaitUpgradable(ctx context.Context, m *lab.Machine) error {
	for {
		active, err := s.cluster.AwaitServing(ctx, "")
		if err != nil {
			return err
		}

		// A busy DRBD rejects the option, and a reconnect resets it, so it is set on every attempt.
		attempt, cancel := context.WithTimeout(ctx, progressInterval)
		_, _ = active.Console().Run(attempt, lab.FastVerifyCommand)
		err = s.cluster.AwaitUpgradable(attempt, m.Name)

		cancel()

		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}

func (s *suite) checkVersions(ctx context.Context) error {
	return s.checkSystems(ctx, s.currentVersion, layout.SlotB)
}

// checkSystems checks that every node runs the version from the slot, and would boot that slot again.
func (s *suite) checkSystems(ctx context.Context, version, slot string) error {
	var errs []error

	for _, m := range s.cluster.Machines {
		var system *antlerv1.GetSystemResponse

		err := s.retry(ctx, func() (err error) {
			system, err = s.cluster.System(ctx, m)

			return err
		})
		if err == nil && (system.GetVersion() != version || system.GetSlot() != slot || system.GetDefaultSlot() != slot || system.GetTrial()) {
			err = fmt.Errorf("%s: want version %s committed in slot %s, got %v", m.Name, version, slot, system)
		}

		errs = append(errs, err)
	}

	return errors.Join(errs...)
}

// checkOneMaster checks the console events of the whole run.
func (s *suite) checkOneMaster(context.Context) error {
	var errs []error

	for _, problem := range slices.Concat(s.cluster.MasterOverlaps(), s.cluster.OwnerOverlaps(), s.cluster.KernelFaults()) {
		errs = append(errs, errors.New(problem))
	}

	// The check proves nothing unless the consoles show a master on both replicas.
	for _, m := range []*lab.Machine{s.active, s.standby} {
		if _, served := s.cluster.LastServed(m); !served {
			errs = append(errs, fmt.Errorf("the console of %s shows no master", m.Name))
		}
	}

	return errors.Join(errs...)
}
