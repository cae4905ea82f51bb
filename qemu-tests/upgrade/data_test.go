//go:build vm

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/proto"

	antlerv1 "antler/api/antler/v1"
	"antler/qemu-tests/lab"
)

// The volumes that the release creates, besides that of the workloads.
const (
	// customVolume overrides every default.
	customVolume = "custom"
	// archivedVolume is deleted before the upgrade and undeleted after it.
	archivedVolume = "archived"
)

// inodeLimit is the inode quota of customVolume.
const inodeLimit = 5

// writeData uses the release's antlerctl to create volumes with a file each, to delete one, and to back up the metadata.
func (s *suite) writeData(ctx context.Context) error {
	_, err := s.createVolume(ctx, s.release, customVolume, "--size", "64MiB", "--copies", "3", "--trash-time", "2h", "--inodes", fmt.Sprint(inodeLimit))
	if err != nil {
		return err
	}

	_, err = s.createVolume(ctx, s.release, archivedVolume, "--size", "32MiB")
	if err != nil {
		return err
	}

	var stored antlerv1.VolumeServiceGetResponse

	err = s.call(ctx, s.release, &stored, "volume", "get", archivedVolume)
	if err != nil {
		return err
	}

	s.archived = stored.GetVolume()

	err = s.call(ctx, s.release, &antlerv1.VolumeServiceDeleteResponse{}, "volume", "delete", archivedVolume)
	if err != nil {
		return err
	}

	s.volumes, err = s.listVolumes(ctx, s.release)
	if err != nil {
		return err
	}

	if len(s.volumes) != 2 {
		return fmt.Errorf("want %s and the workloads' volume, got %v", customVolume, s.volumes)
	}

	s.backup, err = s.backUp(ctx, s.release, "before")

	return err
}

// createVolume creates a volume, and on the witness writes a file to it that holds the volume's name.
func (s *suite) createVolume(ctx context.Context, cli lab.CLI, name string, flags ...string) (*antlerv1.Volume, error) {
	var created antlerv1.VolumeServiceCreateResponse

	err := s.call(ctx, cli, &created, append([]string{"volume", "create", name}, flags...)...)
	if err != nil {
		return nil, err
	}

	dir := lab.MountPath + created.GetVolume().GetPath()

	return created.GetVolume(), shell(ctx, s.witness, dir, fmt.Sprintf("echo %s | dd of=%s/file conv=fsync", name, dir))
}

// checkFile reads the file that createVolume wrote, on a node that cannot have it cached.
func (s *suite) checkFile(ctx context.Context, volume *antlerv1.Volume) error {
	dir := lab.MountPath + volume.GetPath()

	return shell(ctx, s.active, dir, fmt.Sprintf(`test "$(cat %s/file)" = %s`, dir, volume.GetName()))
}

func (s *suite) listVolumes(ctx context.Context, cli lab.CLI) ([]*antlerv1.Volume, error) {
	var list antlerv1.VolumeServiceListResponse

	err := s.call(ctx, cli, &list, "volume", "list")

	return list.GetVolumes(), err
}

// backUp copies the metadata into a new directory on the host.
func (s *suite) backUp(ctx context.Context, cli lab.CLI, name string) (*antlerv1.MetadataSource, error) {
	backup := &antlerv1.MetadataSource{}

	return backup, s.call(ctx, cli, backup, "metadata", "backup", filepath.Join(s.tempDir, name))
}

// checkWorkloads reads back everything that the workloads wrote, on the one node that ran none.
func (s *suite) checkWorkloads(ctx context.Context) error {
	err := shell(ctx, s.active, s.workDir, "true")
	if err != nil {
		return err
	}

	var (
		errs                                    []error
		acknowledged, lost, failed, interrupted int
	)

	// The release's MooseFS repeats a request that was in flight when the master stopped, and may then return EEXIST or
	// ENOENT for an operation that it has carried out (docs/limits.md). No other error is excused.
	masterStops := s.cluster.MasterExits(s.marks)

	for _, workload := range s.workloads {
		s.cluster.Logf("reading back %d operations of %s", len(workload.Ops()), workload.Machine().Name)

		result, err := workload.Check(ctx, s.active, masterStops...)
		if err != nil {
			return errors.Join(append(errs, err)...)
		}

		wrong, failures := slices.Concat(result.Lost, result.Altered, result.Undone), slices.Concat(result.Failed, result.Unexpected)

		for _, problem := range wrong {
			errs = append(errs, errors.New(problem))
		}

		for _, op := range failures {
			errs = append(errs, fmt.Errorf("%s of %s failed on %s: %s", op.Kind, op.Path, workload.Machine().Name, op.Err))
		}

		acknowledged, lost = acknowledged+result.Acknowledged, lost+len(wrong)
		failed, interrupted = failed+len(failures), interrupted+result.Interrupted
	}

	s.figures["acknowledged"], s.figures["lost"], s.figures["errors"], s.figures["interrupted"] = acknowledged, lost, failed, interrupted

	return errors.Join(errs...)
}

// checkReleaseClient uses the release's antlerctl against the upgraded cluster.
func (s *suite) checkReleaseClient(ctx context.Context) error {
	// Retried as a whole: the status of the last node may lag behind its reboot.
	err := s.retry(ctx, func() error {
		var response antlerv1.GetStatusResponse

		err := s.release.RunJSON(ctx, &response, "status")
		if err != nil {
			return err
		}

		status := response.GetCluster()
		notUpgraded := func(node *antlerv1.NodeStatus) bool { return !node.GetAlive() || node.GetVersion() != s.currentVersion }

		if status.GetServing().GetNode() == "" || len(status.GetNodes()) != 3 || slices.ContainsFunc(status.GetNodes(), notUpgraded) {
			return fmt.Errorf("want an active node and three nodes of version %s, got %v", s.currentVersion, status)
		}

		return nil
	})

	return errors.Join(err, s.checkVolumeList(ctx, s.release))
}

// checkVolumeList checks that antlerctl lists the volumes as the release did before the upgrade.
func (s *suite) checkVolumeList(ctx context.Context, cli lab.CLI) error {
	volumes, err := s.listVolumes(ctx, cli)
	if err == nil && !slices.EqualFunc(volumes, s.volumes, sameAttributes) {
		err = fmt.Errorf("the volumes are %v, want %v", volumes, s.volumes)
	}

	return err
}

// sameAttributes reports whether two volumes are equal in everything but their usage.
func sameAttributes(a, b *antlerv1.Volume) bool {
	a = proto.CloneOf(a)
	a.UsedBytes, a.UsedInodes, a.Trash = b.GetUsedBytes(), b.GetUsedInodes(), b.GetTrash()

	return proto.Equal(a, b)
}

func (s *suite) checkVolumes(ctx context.Context) error {
	err := s.checkVolumeList(ctx, s.current)
	if err != nil {
		return err
	}

	custom := s.volumes[slices.IndexFunc(s.volumes, func(v *antlerv1.Volume) bool { return v.GetName() == customVolume })]

	return errors.Join(s.checkFile(ctx, custom), s.checkInodeQuota(ctx, custom), s.checkUndelete(ctx))
}

// checkInodeQuota creates more directories than the volume may hold, which must fail with EDQUOT.
func (s *suite) checkInodeQuota(ctx context.Context, volume *antlerv1.Volume) error {
	dir := lab.MountPath + volume.GetPath()

	return shell(ctx, s.active, dir, fmt.Sprintf(
		"(i=0; while [ $i -le %d ]; do mkdir %s/dir-$i; i=$((i+1)); done) 2>&1 | grep 'quota exceeded'", inodeLimit, dir))
}

// checkUndelete restores the volume that the release has archived.
func (s *suite) checkUndelete(ctx context.Context) error {
	var restored antlerv1.VolumeServiceUndeleteResponse

	err := s.call(ctx, s.current, &restored, "volume", "undelete", archivedVolume)
	if err != nil {
		return err
	}

	if !sameAttributes(s.archived, restored.GetVolume()) {
		return fmt.Errorf("the undeleted volume is %v, want %v", restored.GetVolume(), s.archived)
	}

	return s.checkFile(ctx, restored.GetVolume())
}

func (s *suite) checkNewVolume(ctx context.Context) error {
	volume, err := s.createVolume(ctx, s.current, "new", "--size", "64MiB")
	if err != nil {
		return err
	}

	return s.checkFile(ctx, volume)
}

// checkMetadata checks that a new backup continues the file system that the release backed up.
func (s *suite) checkMetadata(ctx context.Context) error {
	backup, err := s.backUp(ctx, s.current, "after")
	if err != nil {
		return err
	}

	s.figures["version_before"], s.figures["version_after"] = s.backup.GetVersion(), backup.GetVersion()

	if backup.GetMetadataId() != s.backup.GetMetadataId() || backup.GetVersion() <= s.backup.GetVersion() {
		return fmt.Errorf("the backup %v does not continue the release's backup %v", backup, s.backup)
	}

	return nil
}
