package metadata

import (
	"errors"
	"fmt"

	"antler/api/resources"
	"antler/services/mfs/files"
)

// checkStartable returns an error if the stored metadata must not be started, given the quorum's version record. With
// older metadata, mfsmaster would delete the chunks that it does not know.
func checkStartable(stored files.Stored, spec resources.MasterSpecSpec) error {
	switch {
	case stored.Version == 0 && !stored.New:
		return errors.New("there is no metadata to load: run `antlerctl metadata sources` to list other copies")
	case stored.Problem != "":
		return fmt.Errorf("mfsmaster cannot load the metadata on this replica: %s: run `antlerctl metadata sources` to list other copies", stored.Problem)
	case spec.MetadataID != 0 && stored.ID != 0 && stored.ID != spec.MetadataID:
		return fmt.Errorf("the metadata on this replica belongs to another file system (ID %016X, the cluster has served %016X), so mfsmaster is not started: run `antlerctl metadata sources` to list other copies", stored.ID, spec.MetadataID)
	case stored.Version < spec.MinMetaVersion:
		return fmt.Errorf("the metadata on this replica ends at version %d, but the cluster has served version %d, so starting it would destroy newer data: run `antlerctl metadata sources` to list other copies", stored.Version, spec.MinMetaVersion)
	}

	return nil
}
