//go:build vm

// Package upgrade tests a rolling upgrade from the last release to the current source tree: `make test-upgrade`.
// scripts/build-released builds the release from git history.
package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/image/layout"
	"antler/qemu-tests/lab"
)

// Build directories of the current source tree and of the release.
const (
	currentBuild = "../../build/"
	releaseBuild = currentBuild + "released/build/"
)

// Timeouts only end a step that hangs; the test does not judge durations.
const (
	longTimeout  = 30 * time.Minute
	checkTimeout = 15 * time.Minute
	// retryTimeout bounds the retries of one antlerctl call.
	retryTimeout = 3 * time.Minute
	retryDelay   = 3 * time.Second
	// progressInterval is the time between two progress lines of a step.
	progressInterval = 30 * time.Second
)

// suite is the cluster under test and what the earlier steps have recorded.
type suite struct {
	report  lab.Report
	tempDir string
	// figures are the measurements of the running step.
	figures map[string]any

	cluster *lab.Cluster
	// release and current are the two versions of antlerctl.
	release, current               lab.CLI
	releaseVersion, currentVersion string
	// currentImage is the path of the image to upgrade to.
	currentImage string

	// The nodes by their role before the upgrade.
	active, standby, witness *lab.Machine
	// marks are the console positions before the first workload.
	marks map[string]int

	// workDir is the directory of the workloads' volume on the nodes.
	workDir   string
	workloads []*lab.Workload
	// volumes, archived and backup are as the release reported them.
	volumes  []*antlerv1.Volume
	archived *antlerv1.Volume
	backup   *antlerv1.MetadataSource
}

// step is one subtest, and one case in the report.
type step struct {
	name, promise string
	timeout       time.Duration
	run           func(context.Context) error
}

// TestUpgradeFromRelease forms a cluster of the release, writes data, upgrades one node at a time under a workload,
// and verifies the result.
func TestUpgradeFromRelease(t *testing.T) {
	s := &suite{report: lab.Report{Name: "upgrade"}, tempDir: t.TempDir()}
	require.NoError(t, s.report.Begin(currentBuild+"reports"))
	t.Cleanup(func() { s.close(t) })

	// The standby goes first: the active node may restart only after an online verify of the reconnected replicas,
	// which can then run while the witness is upgraded. No workload runs on the node that restarts.
	for _, next := range []step{
		{"Boot", "the release's image and antlerctl form a cluster of three nodes", longTimeout, s.boot},
		{"WriteData", "the release stores volumes, files and a metadata backup", checkTimeout, s.writeData},
		{"UpgradeStandby", "the standby is upgraded while a client of the release writes", longTimeout, func(ctx context.Context) error {
			return s.upgradeUnderLoad(ctx, s.standby, s.witness)
		}},
		{"UpgradeWitness", "the witness is upgraded while an upgraded client writes to the release's master", longTimeout, func(ctx context.Context) error {
			return s.upgradeUnderLoad(ctx, s.witness, s.standby)
		}},
		{"UpgradeActive", "the active node is upgraded while a client writes", longTimeout, func(ctx context.Context) error {
			return s.upgradeUnderLoad(ctx, s.active, s.witness)
		}},
	} {
		if !s.run(t, next) {
			return
		}
	}

	// These are independent, so all of them run. Health comes late because re-replication of chunks takes minutes.
	for _, check := range []step{
		{"Versions", "every node runs the current version and has committed its slot", checkTimeout, s.checkVersions},
		{"NothingLost", "no acknowledged write is lost, and no client gets an error", longTimeout, s.checkWorkloads},
		{"ReleaseClient", "the release's antlerctl still gets the status and the volumes", checkTimeout, s.checkReleaseClient},
		{"Volumes", "volumes keep their attributes, files and quotas, also in the archive", checkTimeout, s.checkVolumes},
		{"NewVolume", "a new volume can be created and written", checkTimeout, s.checkNewVolume},
		{"Metadata", "the metadata is that of the release, and can be backed up", checkTimeout, s.checkMetadata},
		{"Healthy", "the cluster is healthy, and every chunk has all its copies", checkTimeout, s.cluster.AwaitCopies},
		{"OneMaster", "there were never two masters, and no kernel crashed", checkTimeout, s.checkOneMaster},
	} {
		s.run(t, check)
	}
}

// run runs the step, adds it to the report and reports whether it passed.
func (s *suite) run(t *testing.T, next step) bool {
	return t.Run(next.name, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), next.timeout)
		defer cancel()

		begin := time.Now()
		s.figures = map[string]any{}

		go logProgress(ctx, next.name, begin)

		err := next.run(ctx)
		s.figures["duration_s"] = int(time.Since(begin).Seconds())

		result := lab.Case{Name: next.name, Promise: next.promise, Passed: err == nil, Figures: s.figures}
		if err != nil {
			result.Failures = []string{err.Error()}
		}

		// Written after every step, so that an interrupted run leaves a report too.
		s.report.Add(result)
		require.NoError(t, errors.Join(err, s.report.Write(currentBuild+"reports", io.Discard)))
	})
}

// logProgress shows that a step is still running, until ctx ends.
func logProgress(ctx context.Context, name string, begin time.Time) {
	ticker := time.NewTicker(progressInterval)
	defer ticker.Stop()

	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			fmt.Printf("           step %s has run for %s\n", name, time.Since(begin).Round(time.Second))
		}
	}
}

// close prints the report and powers the cluster off. After a failure it first keeps the consoles and records.
func (s *suite) close(t *testing.T) {
	if s.cluster != nil {
		defer s.cluster.Close()
	}

	if s.cluster != nil && t.Failed() {
		fmt.Print(s.cluster.ConsoleTails(), s.cluster.Logs(context.Background()))

		if err := s.cluster.SaveArtifacts(currentBuild + "reports/upgrade"); err != nil {
			t.Error(err)
		}
	}

	require.NoError(t, s.report.Write(currentBuild+"reports", os.Stdout))
}

// boot forms the cluster. The release's antlerctl generates the configuration and flashes the disks.
func (s *suite) boot(ctx context.Context) error {
	release, err := s.openImage(ctx, releaseBuild, "release.img")
	if err != nil {
		return err
	}

	current, err := s.openImage(ctx, currentBuild, "current.img")
	if err != nil {
		return err
	}

	s.currentImage = current.Disk

	s.cluster, err = lab.New(ctx, lab.Options{
		Dir: currentBuild + "lab/upgrade", Image: release, Loader: lab.Loader, Agent: currentBuild + "lab/agent", Seed: 1, Progress: os.Stdout,
		Antlerctl: releaseBuild + "bin/antlerctl", ConfigGenerator: releaseBuild + "bin/antlerctl",
	})
	if err != nil {
		return err
	}

	s.release, s.current = s.cluster.CLI(releaseBuild+"bin/antlerctl"), s.cluster.CLI(currentBuild+"bin/antlerctl")

	err = s.readVersions(ctx)
	if err != nil {
		return err
	}

	booted, err := s.cluster.Boot(ctx)
	if err != nil {
		return err
	}

	s.workDir, s.marks = booted.Volume, s.cluster.Marks()

	s.active, err = s.cluster.AwaitServing(ctx, "")
	if err != nil {
		return err
	}

	s.standby, s.witness = s.cluster.Machine(s.cluster.Others(s.active)[0]), s.cluster.Machine("n3")

	return s.checkSystems(ctx, s.releaseVersion, layout.SlotA)
}

// openImage returns a copy of the image in the build directory, with the lab's kernel arguments in its boot entry.
func (s *suite) openImage(ctx context.Context, build, name string) (lab.Image, error) {
	image, err := lab.OpenImage(build + "image")
	if err != nil {
		return image, fmt.Errorf("%w; `make test-upgrade` builds both images", err)
	}

	original := image.Disk
	image.Disk = filepath.Join(s.tempDir, name)

	return image, lab.CopyImage(ctx, original, image.Disk, lab.KernelArguments())
}

// readVersions asks both antlerctl binaries for their version, which is that of the image built with each.
func (s *suite) readVersions(ctx context.Context) error {
	var release, current struct {
		Version string `json:"version"`
	}

	err := errors.Join(s.release.RunJSON(ctx, &release, "version"), s.current.RunJSON(ctx, &current, "version"))
	if err != nil {
		return err
	}

	s.releaseVersion, s.currentVersion = release.Version, current.Version
	s.figures["from"], s.figures["to"] = s.releaseVersion, s.currentVersion

	if s.releaseVersion == s.currentVersion {
		return fmt.Errorf("both builds have the version %s: build with another VERSION", s.currentVersion)
	}

	return nil
}

// retry calls try until it succeeds or retryTimeout expires. A busy emulated node may miss a call's deadline, and a
// node that has just become active refuses volume calls until it has mounted MooseFS.
func (s *suite) retry(ctx context.Context, try func() error) error {
	for deadline := time.Now().Add(retryTimeout); ; time.Sleep(retryDelay) {
		err := try()
		if err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}

		s.cluster.Logf("retrying: %v", err)
	}
}

// call runs an idempotent antlerctl command, with retries, and decodes its result.
func (s *suite) call(ctx context.Context, cli lab.CLI, result any, args ...string) error {
	return s.retry(ctx, func() error { return cli.RunJSON(ctx, result, args...) })
}

// shell runs a command on the machine, once the directory is visible in its MooseFS mount.
func shell(ctx context.Context, m *lab.Machine, dir, command string) error {
	_, err := m.Console().Run(ctx, fmt.Sprintf("until [ -d %s ]; do sleep 1; done; %s", dir, command))
	if err != nil {
		return fmt.Errorf("on %s: %w", m.Name, err)
	}

	return nil
}
