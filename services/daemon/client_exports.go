package daemon

import (
	"fmt"

	"antler/api/constants"
	"antler/services/mfs/protocol"
	"antler/services/volume"
)

// clientExports implements operations.Exports on the active node.
type clientExports struct {
	*volume.Store
	protocol.Client
}

func (d *antlerd) clientExports() clientExports {
	return clientExports{d.volumeStore(), protocol.Client{Address: fmt.Sprintf("127.0.0.1:%d", constants.MasterClientPort)}}
}
