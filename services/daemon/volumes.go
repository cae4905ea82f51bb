package daemon

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/events"
	"antler/services/moosefs"
	"antler/services/volume"
)

// endSessions removes the MooseFS sessions of a node that is powered off or was reset. A node that is no longer in the
// configuration has no known address; MooseFS expires its sessions after a day.
func (d *antlerd) endSessions(ctx context.Context, node string) (ended, connected int, err error) {
	member, known := d.config.Cluster.Member(node)
	if !known {
		return 0, 0, nil
	}

	address, err := config.MasterAddress(d.config.Cluster)
	if err != nil {
		return 0, 0, err
	}

	master, closeMaster := moosefs.Client{Address: address}.Persistent()
	defer closeMaster()

	return moosefs.EndSessions(ctx, master, member.Address)
}

// volumeStore returns the node's volume store, and creates it on first use.
func (d *antlerd) volumeStore() *volume.Store {
	if d.volumes == nil {
		d.volumes = volume.New(volume.Options{
			Mount: constants.AdminMountPath, Cluster: d.config.Cluster.ID,
			Defaults: volume.Defaults{
				Copies:    d.config.Cluster.Storage.Copies,
				TrashTime: time.Duration(d.config.Cluster.Storage.TrashTime) * time.Second,
			},
			Tools: volume.MooseFSTools{Dir: "/usr/bin"}, Verify: volume.VerifyMooseFS, Now: time.Now, NewID: uuid.NewString,
			MayChange: d.mayChange, Quiesce: d.quiesce, Master: volumeMaster{d.config.Cluster},
			Emit: func(kind events.Kind, message string) { d.events.Emit(kind, 0, message) },
		})
	}

	return d.volumes
}

// errNoLease prevents changes to volumes while another node may already be active.
var errNoLease = errors.New("this node holds no lease")

func (d *antlerd) mayChange() error {
	if !d.authority.LeaseValid() {
		return errNoLease
	}

	return nil
}

// unavailable marks an error that a failover can cause, so that callers retry. It returns nil for nil.
func unavailable(err error) error {
	if err == nil {
		return nil
	}

	return fmt.Errorf("%w: %w", volume.ErrUnavailable, err)
}
