package command

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
)

func (a *app) volumeSchedule() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "schedule",
		Aliases: []string{"schedules"},
		Short:   "Manage scheduled snapshots",
		Long: `A schedule takes a snapshot of a volume once in each period, and deletes its own oldest
snapshots. A volume can have several schedules with different periods. Hours start on the
hour, days at 00:00 UTC, and weeks on Monday.`,
		Example: "  antlerctl volume schedule set db --every 1h --keep 24\n  antlerctl volume schedule set db --every 1d --keep 7\n  antlerctl volume schedule list",
	}
	cmd.AddCommand(a.scheduleSet(), a.scheduleList(), a.scheduleDelete())

	return cmd
}

func (a *app) scheduleSet() *cobra.Command {
	var (
		request antlerv1.SetScheduleRequest
		every   time.Duration
		yes     bool
	)

	cmd := &cobra.Command{
		Use:   "set VOLUME --every PERIOD --keep COUNT",
		Short: "Add a schedule, or change how many snapshots it keeps",
		Long: `Add a schedule, which takes its first snapshot at once. If the volume has a schedule with this
period, change how many snapshots it keeps. Its other schedules stay.

Keeping fewer snapshots than exist needs a confirmation.` + volumeLossHelp,
		Example: "  antlerctl volume schedule set db --every 1d --keep 7",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request.Volume, request.Every = argv[0], givenDuration(cmd, "every", every)

			return a.setSchedule(cmd.Context(), &request, yes)
		},
	}
	cmd.Flags().DurationVar(&every, "every", 0, "period, in whole minutes from 1m to 366d")
	cmd.Flags().Uint32Var(&request.Keep, "keep", 0, "number of snapshots to keep, 1 to 1000")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm the loss of existing snapshots beyond --keep")
	_ = cmd.MarkFlagRequired("every")
	_ = cmd.MarkFlagRequired("keep")

	return cmd
}

func (a *app) setSchedule(ctx context.Context, request *antlerv1.SetScheduleRequest, yes bool) error {
	reply, err := retryCall(ctx, a, antlerv1.NewSnapshotServiceClient, antlerv1.SnapshotServiceClient.SetSchedule, request)
	if err != nil {
		return err
	}

	if reply.GetDone() || request.GetConfirm() {
		return a.show(reply, func(w io.Writer) error { return a.showSchedules(w, reply.GetSchedule()) })
	}

	loss := "This permanently destroys these snapshots:\n  - " + strings.Join(reply.GetSurplus(), "\n  - ")
	if request.Confirm, err = a.confirmVolumeLoss(ctx, reply, loss, yes); !request.GetConfirm() {
		return err
	}

	return a.setSchedule(ctx, request, yes)
}

func (a *app) scheduleList() *cobra.Command {
	return &cobra.Command{
		Use:     "list [VOLUME]",
		Aliases: []string{"ls"},
		Short:   "List schedules",
		Long: `List the schedules of one volume or of all. If NEXT stays "due", the volume is deleted or its
snapshots fail; "antlerctl events" then shows the cause.`,
		Example: "  antlerctl volume schedule list",
		Args:    args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request := &antlerv1.ListSchedulesRequest{}
			if len(argv) > 0 {
				request.Volume = argv[0]
			}

			reply, err := retryCall(cmd.Context(), a, antlerv1.NewSnapshotServiceClient, antlerv1.SnapshotServiceClient.ListSchedules, request)
			if err != nil {
				return err
			}

			if err := a.checkListedVolume(cmd.Context(), request.GetVolume(), len(reply.GetSchedules())); err != nil {
				return err
			}

			return a.show(reply, func(w io.Writer) error { return a.showSchedules(w, reply.GetSchedules()...) })
		},
	}
}

func (a *app) scheduleDelete() *cobra.Command {
	var every time.Duration

	cmd := &cobra.Command{
		Use:     "delete VOLUME [--every PERIOD]",
		Aliases: []string{"rm"},
		Short:   "Remove schedules, and keep their snapshots",
		Example: "  antlerctl volume schedule delete db --every 1h",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request := &antlerv1.DeleteScheduleRequest{Volume: argv[0], Every: givenDuration(cmd, "every", every)}

			err := a.removeAcrossFailover(cmd.Context(), func(ctx context.Context) error {
				_, err := call(ctx, a, antlerv1.NewSnapshotServiceClient, antlerv1.SnapshotServiceClient.DeleteSchedule, request)

				return err
			})
			if err != nil {
				return err
			}

			return a.showSentence(&antlerv1.DeleteScheduleResponse{}, "the schedule is removed; the snapshots of %s stay until you delete them", argv[0])
		},
	}
	cmd.Flags().DurationVar(&every, "every", 0, "period of the schedule to remove (default: all schedules of the volume)")

	return cmd
}

func (a *app) showSchedules(w io.Writer, schedules ...*antlerv1.SnapshotSchedule) error {
	rows := [][]string{{"VOLUME", "EVERY", "KEEP", "SNAPSHOTS", "LATEST", "NEXT"}}

	for _, s := range schedules {
		next := "due"
		if at := s.GetNext().AsTime(); at.After(a.Now()) {
			next = at.Format(time.RFC3339)
		}

		rows = append(rows, []string{s.GetVolume(), s.GetEvery().AsDuration().String(), fmt.Sprint(s.GetKeep()), fmt.Sprint(s.GetSnapshots()), s.GetLatest(), next})
	}

	return table(w, rows)
}
