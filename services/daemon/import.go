package daemon

import (
	"context"

	"github.com/cosi-project/runtime/pkg/safe"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
	"antler/services/mfs/protocol"
	"antler/services/moosefs"
	"antler/services/operations"
)

func (d *antlerd) imports() *operations.Imports {
	address, _ := config.MasterAddress(d.config.Cluster) // a valid configuration has one

	return &operations.Imports{
		Dir: config.DefaultBackupDir, StoreDir: moosefs.HostStores{Root: constants.ChunksDir}.ImportedDir, Master: protocol.Client{Address: address},
	}
}

// servedID is moosefs.HostStores.ServedID.
func (d *antlerd) servedID(ctx context.Context) uint64 {
	status, err := safe.StateGetByID[*resources.AuthorityStatus](ctx, d.state, resources.AuthorityStatusID)
	if err != nil || !status.TypedSpec().Formatted {
		return 0
	}

	return status.TypedSpec().MetadataID
}
