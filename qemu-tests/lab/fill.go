package lab

import (
	"context"
	"fmt"
)

const (
	// seedFiles are written one by one. Two levels of ten MooseFS snapshots each multiply them to copyFiles, which
	// make up one copy. After that, whole copies are snapshotted.
	seedFiles = 100
	copyFiles = 100 * seedFiles
)

// SizeForFiles sizes the machines for that many files. A file takes about 250 bytes of memory, and a replica holds up
// to four metadata dumps and a week of changelogs.
func (o *Options) SizeForFiles(files int) {
	if files < copyFiles {
		return
	}

	o.MemoryMiB = 2048 + files>>11
	o.ReplicaSize = ReplicaSize + int64(files)<<10
}

// Fill adds files to a volume of their own until it has at least that many. It then saves the metadata, so that the next
// master starts from a dump, as it would within the hour.
func (c *Cluster) Fill(ctx context.Context, files int) error {
	if c.filledFiles >= files {
		return nil
	}

	if c.fillDir == "" {
		if err := c.writeFirstCopy(ctx); err != nil {
			return err
		}
	}

	for c.filledFiles < files {
		if err := c.runOnWitness(ctx, fmt.Sprintf("mfsmakesnapshot %[1]s/copy %[1]s/%[2]d", c.fillDir, c.filledFiles)); err != nil {
			return err
		}

		if c.filledFiles += copyFiles; c.filledFiles%(10*copyFiles) == 0 {
			c.Logf("%d files", c.filledFiles)
		}
	}

	// A busy master may miss a request.
	return c.runOnWitness(ctx, "until "+Agent+" save "+FloatingAddress+"; do sleep 1; done")
}

func (c *Cluster) writeFirstCopy(ctx context.Context) error {
	serving, err := c.AwaitServing(ctx, "")
	if err != nil {
		return err
	}

	// The quota counts a 64 KiB block for each file.
	c.fillDir, err = c.CreateVolume(ctx, serving, "many", 1<<40)
	if err != nil {
		return err
	}

	return c.runOnWitness(ctx,
		fmt.Sprintf("(set -e; cd %s; mkdir seed tens copy; i=0; while [ $i -lt %d ]; do echo $i > seed/$i; i=$((i+1)); done)", c.fillDir, seedFiles),
		fmt.Sprintf("(set -e; cd %s; for i in 0 1 2 3 4 5 6 7 8 9; do mfsmakesnapshot seed tens/$i; done)", c.fillDir),
		fmt.Sprintf("(set -e; cd %s; for i in 0 1 2 3 4 5 6 7 8 9; do mfsmakesnapshot tens copy/$i; done)", c.fillDir))
}

func (c *Cluster) runOnWitness(ctx context.Context, commands ...string) error {
	for _, command := range commands {
		if _, err := c.Machine("n3").Console().Run(ctx, command); err != nil {
			return fmt.Errorf("add files: %w", err)
		}
	}

	return nil
}
