package command

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	antlerv1 "antler/api/antler/v1"
	"antler/api/client"
)

func (a *app) eventsCommand() *cobra.Command {
	var (
		follow bool
		since  string
		tail   uint32
	)

	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show or follow cluster events",
		Long: `Show the events of all nodes, ordered by the nodes' clocks. With --node, show those of one
node. Each node keeps its last 2,000 events since antlerd started.

With -o json, each event is one line.`,
		Example: "  antlerctl events --since 10m\n  antlerctl events -f --tail 5\n  antlerctl events -n n2 -o json | jq 'select(.event.kind == \"authority.granted\")'",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			request := &antlerv1.WatchEventsRequest{Tail: tail, Follow: follow, Local: a.node != ""}

			if since != "" {
				at, err := a.parseSince(since)
				if err != nil {
					return err
				}

				request.Since = timestamppb.New(at)
			}

			return a.watchEvents(cmd, request)
		},
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "stream new events until Ctrl-C")
	cmd.Flags().StringVar(&since, "since", "", "omit events older than a time (2026-01-02T15:04:05Z) or a duration (10m)")
	cmd.Flags().Uint32Var(&tail, "tail", 0, "number of past events to show (0: all)")

	return cmd
}

func (a *app) parseSince(text string) (time.Time, error) {
	ago, err := parseDuration(text)
	if err == nil {
		return a.Now().Add(-ago), nil
	}

	// A time without a zone is in UTC, like the times that the command prints.
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", time.DateTime, "2006-01-02 15:04", time.DateOnly} {
		if at, err := time.Parse(layout, text); err == nil {
			return at, nil
		}
	}

	return time.Time{}, usageError{fmt.Errorf("--since %s: use a time such as 2026-01-02T15:04:05Z, or a duration such as 10m", text)}
}

func (a *app) watchEvents(cmd *cobra.Command, request *antlerv1.WatchEventsRequest) error {
	call := func(ctx context.Context, conn *client.Conn) (antlerv1.ClusterService_WatchEventsClient, error) {
		return antlerv1.NewClusterServiceClient(conn).WatchEvents(ctx, request)
	}

	return stream(a, cmd, request.Follow, call, func(w io.Writer, reply *antlerv1.WatchEventsResponse) error {
		event := reply.GetEvent()
		_, err := fmt.Fprintf(w, "%s  %s\n", event.GetTime().AsTime().Format("2006-01-02 15:04:05.000"), eventLine(event))

		return err
	})
}

// eventLine formats an event without its time.
func eventLine(event *antlerv1.Event) string {
	epoch := "-"
	if event.GetEpoch() > 0 {
		epoch = fmt.Sprint(event.GetEpoch())
	}

	return fmt.Sprintf("%-6s %-28s %3s  %s", event.GetNode(), event.GetKind(), epoch, event.GetMessage())
}
