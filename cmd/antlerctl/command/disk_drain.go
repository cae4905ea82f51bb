package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
	"antler/api/client"
	"antler/api/reasons"
	"antler/api/resources"
)

const diskDrainHelp = `Empty chunk stores in service, so that they can be removed. DISK is a device or directory
from "antlerctl disk list"; --all drains the whole chunkserver.

The chunks move to the node's other disks if those have room, and are otherwise copied to
other chunkservers. The command is refused if there is no room for all copies. Starting or
cancelling a drain restarts the node's chunkserver.

The command shows the progress, and ends when no chunk needs the disks. The drain itself
continues after Ctrl-C, --timeout (default: none), a failover or a reboot; repeat the
command to follow it again. --cancel returns the disks to service.`

// drainPollInterval is how often the progress of a drain is read, and drainNoticeInterval how often it is printed if it
// has not changed.
const drainPollInterval, drainNoticeInterval = 2 * time.Second, 20 * time.Second

func (a *app) diskDrain() *cobra.Command {
	request, noWait := &antlerv1.DrainDiskRequest{}, false

	cmd := &cobra.Command{
		Use:     "drain -n NODE (DISK... | --all)",
		Short:   "Move the chunks off a disk or a whole chunkserver",
		Long:    diskDrainHelp,
		Example: "  antlerctl disk drain -n n1 /dev/sdb\n  antlerctl disk drain -n n3 --all --no-wait\n  antlerctl disk drain -n n3 --all --cancel",
		Args:    args(cobra.ArbitraryArgs),
		RunE: func(cmd *cobra.Command, argv []string) error {
			switch request.Stores = argv; {
			case a.node == "":
				return usageError{errors.New("--node is required: name the node that has the disk")}
			case request.GetAll() == (len(argv) > 0):
				return usageError{errors.New("name either the disks to drain, or --all")}
			}

			return a.drainDisks(cmd.Context(), request, !noWait && !request.GetCancel())
		},
	}
	cmd.Flags().BoolVar(&request.All, "all", false, "select all chunk stores of the node")
	cmd.Flags().BoolVar(&request.Cancel, "cancel", false, "end the drain, and use the disks again")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "return once the drain has started")

	return cmd
}

func (a *app) drainDisks(ctx context.Context, request *antlerv1.DrainDiskRequest, follow bool) error {
	ctx, cancel := a.withTimeout(ctx, 0)
	defer cancel()

	var reply *antlerv1.DrainDiskResponse

	err := a.pollDrain(ctx, func() (_ string, err error) {
		reply, err = call(ctx, a, antlerv1.NewDiskServiceClient, antlerv1.DiskServiceClient.DrainDisk, request)
		if client.HasReason(err, client.ReasonNotHealthy) {
			return "waiting: " + client.DecodeError(err).Message, nil
		}

		return "", err
	})
	if err != nil {
		return err
	}

	if follow {
		err = a.pollDrain(ctx, func() (string, error) { return a.drainProgress(ctx, reply) })
	}

	if err != nil {
		if ctx.Err() != nil {
			a.note("the drain continues: repeat the command to follow it, or add --cancel")
		}

		return err
	}

	return a.show(reply, func(w io.Writer) error { return showDrain(w, reply) })
}

// pollDrain calls step until it fails or returns no progress message.
func (a *app) pollDrain(ctx context.Context, step func() (string, error)) error {
	for shown, shownAt := "", a.Now(); ; {
		progress, err := step()
		if err != nil || progress == "" {
			return err
		}

		if progress != shown || a.Now().Sub(shownAt) >= drainNoticeInterval {
			shown, shownAt = progress, a.Now()
			a.note("%s: %s", a.node, progress)
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", progress, ctx.Err())
		case <-time.After(drainPollInterval):
		}
	}
}

// drainProgress updates the stores in drain, and describes those that are not drained yet.
func (a *app) drainProgress(ctx context.Context, drain *antlerv1.DrainDiskResponse) (string, error) {
	// --timeout is for the whole drain. A node that has lost power must not use it up.
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()

	now, err := call(ctx, a, antlerv1.NewDiskServiceClient, antlerv1.DiskServiceClient.ListChunkStores, &antlerv1.ListChunkStoresRequest{})
	if code := client.DecodeError(err).Code; code == codes.Unavailable || code == codes.DeadlineExceeded {
		return "waiting: the node is unreachable", nil
	}

	if err != nil {
		return "", err
	}

	var (
		pending []string
		failure error
	)

	for i, store := range drain.GetStores() {
		found := slices.IndexFunc(now.GetStores(), func(s *antlerv1.ChunkStore) bool { return s.GetName() == store.GetName() })
		if found < 0 || now.GetStores()[found].GetDrainTo() == "" {
			return "", fmt.Errorf("the drain of %s was cancelled, or the store was removed: see `antlerctl disk list`", store.GetName())
		}

		store = now.GetStores()[found]
		drain.Stores[i] = store

		switch resources.StoreState(store.GetState()) {
		case resources.StoreDrained:
		case resources.StoreFailed:
			failure = reasonError{
				fmt.Errorf("cannot drain %s: %s; the drain resumes if the disk returns, and a failed disk can be removed without one", store.GetName(), store.GetError()),
				codes.FailedPrecondition, string(reasons.ChunkStoreFailed),
			}
		default:
			pending = append(pending, store.GetName()+": "+chunkStoreState(store))
		}
	}

	if len(pending) == 0 {
		return "", failure
	}

	return strings.Join(pending, "; "), nil
}

func showDrain(w io.Writer, reply *antlerv1.DrainDiskResponse) error {
	for _, store := range reply.GetStores() {
		outcome := "is drained and may be pulled. Remove it from the cluster file, and run `antlerctl gen config` and `antlerctl node configure`"

		switch {
		case store.GetDrainTo() == "":
			outcome = "is not being drained"
		case resources.StoreState(store.GetState()) != resources.StoreDrained:
			outcome = "is being drained; `antlerctl disk list` shows the progress"
		case store.GetHoldsReplica():
			outcome = "is drained, but still holds the node's metadata replica. Do not pull it yet: see docs/operate/disks.md#remove-the-disk-of-a-replica"
		}

		if _, err := fmt.Fprintf(w, "%s on %s %s\n", store.GetName(), reply.GetNode(), outcome); err != nil {
			return err
		}
	}

	return nil
}
