package metadata

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
	"antler/services/mfs/files"
)

// rebuildContainer is the name of the container in which mfsmaster only loads metadata.
const rebuildContainer = "mfsmaster-restore"

// Rebuilder has mfsmaster load what a restore has staged and write it anew, in a container of
// its own that serves nobody and sees nothing else. So what it can't load is found out before
// anything was touched.
type Rebuilder struct {
	State  state.State
	Config *config.Config
	// Stage is where the metadata is.
	Stage string
	// Own gives a directory, and what is in it, to mfsmaster's user.
	Own func(dir string) error
	// Deadline for mfsmaster, which may have much to load.
	Deadline time.Duration
	Now      func() time.Time
}

// Rebuild ends without an error when whole metadata of that version is staged.
func (r *Rebuilder) Rebuild(ctx context.Context, want files.Stored) error {
	for {
		said, err := r.load(ctx)
		if err != nil {
			return fmt.Errorf("have mfsmaster load the copy: %w", err)
		}

		made, err := files.FinishRebuild(r.Stage)

		switch {
		case err != nil:
			return err
		case made.Version == want.Version && made.ID == want.ID:
			return nil
		case made.Version > 0:
			return fmt.Errorf("mfsmaster reached version %d of %016X with the copy, and not version %d of %016X", made.Version, made.ID, want.Version, want.ID)
		}

		// What would be done after a start that failed: see Disk.
		mended, err := files.IdleUnknownSessions(r.Stage)
		if err != nil {
			return fmt.Errorf("mend the copy: %w", err)
		}

		if mended == 0 {
			return fmt.Errorf("mfsmaster can't load the copy: %s", said)
		}
	}
}

// load runs mfsmaster, and returns what it said last.
func (r *Rebuilder) load(ctx context.Context) (said string, err error) {
	err = r.Own(r.Stage)
	if err != nil {
		return "", err
	}

	ctx, cancel := context.WithTimeout(ctx, r.Deadline)
	defer cancel()

	// One that antlerd left when it was restarted is another.
	generation := uint64(r.Now().UnixNano())
	spec := resources.NewContainerSpec(rebuildContainer)
	*spec.TypedSpec() = rebuildSpec(r.Config, r.Stage, generation)

	err = r.withdraw(ctx)
	if err == nil {
		err = r.State.Create(ctx, spec)
	}

	if err != nil {
		return "", fmt.Errorf("ask for its container: %w", err)
	}

	defer func() { err = errors.Join(err, r.withdraw(context.WithoutCancel(ctx))) }()

	var last resources.ContainerStatusSpec

	_, err = r.State.WatchFor(ctx, resources.NewContainerStatus(rebuildContainer).Metadata(),
		state.WithEventTypes(state.Created, state.Updated),
		state.WithCondition(func(res resource.Resource) (bool, error) {
			if status, ok := res.(*resources.ContainerStatus); ok {
				last = *status.TypedSpec()
			}

			return last.Generation == generation && !last.Running, nil
		}))
	if err != nil {
		return "", fmt.Errorf("wait for its end (%s): %w", last.State(), err)
	}

	return lastWords(last.LogPath), nil
}

// withdraw the wish for a container, if there is one.
func (r *Rebuilder) withdraw(ctx context.Context) error {
	err := r.State.Destroy(ctx, resources.NewContainerSpec(rebuildContainer).Metadata())
	if state.IsNotFoundError(err) {
		return nil
	}

	return err
}

// rebuildSpec is mfsmaster's container with another directory, and no hurry.
func rebuildSpec(cfg *config.Config, stage string, generation uint64) resources.ContainerSpecSpec {
	spec := masterSpec(cfg, generation)
	spec.Args = []string{"/usr/sbin/mfsmaster", "-a", "-c", "/etc/mfs/mfsmaster.cfg", "restore"}
	spec.Files["mfs/mfsmaster.cfg"] = resources.ContainerFile{Content: masterSettings(cfg.Cluster, stage), Owner: constants.MFSUser}
	spec.Mounts = []resources.ContainerMount{{Source: stage, Destination: stage}}
	spec.Env = masterEnv(cfg.Cluster)
	spec.Spare, spec.Nice, spec.OOMScoreAdj = false, 0, 0

	return spec
}

// lastWords are the last lines of a log: mfsmaster names the reason, and then that it gives up.
func lastWords(path string) string {
	const lines = 3

	text, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}

	said := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' || r == '\r' })

	return strings.Join(said[max(0, len(said)-lines):], "; ")
}
