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

// rebuildContainer is the name of the container in which mfsmaster loads metadata without serving it.
const rebuildContainer = "mfsmaster-restore"

// Rebuilder runs mfsmaster to load the metadata that a restore has staged and to write a fresh dump. It uses a
// separate container that serves no clients and sees no other data. Metadata that cannot be loaded is thus detected
// before anything is modified.
type Rebuilder struct {
	State  state.State
	Config *config.Config
	// Stage is the directory of the staged metadata.
	Stage string
	// Chown recursively makes mfsmaster's user the owner of a directory.
	Chown func(dir string) error
	// Timeout limits each run of mfsmaster, which may have a lot to load.
	Timeout time.Duration
	Now     func() time.Time
}

// Rebuild returns nil once a complete dump with the version and ID of want is staged.
func (r *Rebuilder) Rebuild(ctx context.Context, want files.Stored) error {
	output, err := r.load(ctx)
	if err != nil {
		return fmt.Errorf("load the copy with mfsmaster: %w", err)
	}

	got, err := files.FinishRebuild(r.Stage)

	switch {
	case err != nil:
		return err
	case got.Version == want.Version && got.ID == want.ID:
		return nil
	case got.Version > 0:
		return fmt.Errorf("mfsmaster reached version %d of %016X with the copy, instead of version %d of %016X", got.Version, got.ID, want.Version, want.ID)
	}

	return fmt.Errorf("mfsmaster cannot load the copy: %s", output)
}

// load runs mfsmaster and returns the last lines of its log.
func (r *Rebuilder) load(ctx context.Context) (output string, err error) {
	err = r.Chown(r.Stage)
	if err != nil {
		return "", err
	}

	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()

	// A unique generation distinguishes this container from one left over from before a restart of antlerd.
	generation := uint64(r.Now().UnixNano())
	spec := resources.NewContainerSpec(rebuildContainer)
	*spec.TypedSpec() = rebuildSpec(r.Config, r.Stage, generation)

	err = r.removeSpec(ctx)
	if err == nil {
		err = r.State.Create(ctx, spec)
	}

	if err != nil {
		return "", fmt.Errorf("create the container spec: %w", err)
	}

	defer func() { err = errors.Join(err, r.removeSpec(context.WithoutCancel(ctx))) }()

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
		return "", fmt.Errorf("wait for the container to exit (%s): %w", last.State(), err)
	}

	return logTail(last.LogPath), nil
}

// removeSpec removes the container spec, if it exists.
func (r *Rebuilder) removeSpec(ctx context.Context) error {
	err := r.State.Destroy(ctx, resources.NewContainerSpec(rebuildContainer).Metadata())
	if state.IsNotFoundError(err) {
		return nil
	}

	return err
}

// rebuildSpec is masterSpec with the staging directory as its data path, no spare, and default priorities.
func rebuildSpec(cfg *config.Config, stage string, generation uint64) resources.ContainerSpecSpec {
	spec := masterSpec(cfg, generation)
	spec.Args = []string{"/usr/sbin/mfsmaster", "-a", "-c", "/etc/mfs/mfsmaster.cfg", "restore"}
	spec.Files["mfs/mfsmaster.cfg"] = resources.ContainerFile{Content: masterSettings(cfg.Cluster, stage), Owner: constants.MFSUser}
	spec.Mounts = []resources.ContainerMount{{Source: stage, Destination: stage}}
	spec.Env = nil
	spec.Spare, spec.Nice, spec.OOMScoreAdj = false, 0, 0

	return spec
}

// logTail returns the last lines of a log. mfsmaster logs the cause of a failure shortly before its final line.
func logTail(path string) string {
	const lines = 3

	text, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}

	output := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' || r == '\r' })

	return strings.Join(output[max(0, len(output)-lines):], "; ")
}
