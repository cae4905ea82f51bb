package command

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
)

const timingHelp = `Show the timing profile, which decides how long a silent active node keeps its role. A shorter
lease gives a faster failover, but a shorter stall of the node or the network also causes one.
No profile can lose data.

  fast      for real hardware; only with raft replication, where it is the default
  standard  for busy hosts and noisy networks
  slow      for emulated machines
  none      no profile: the times of "standard", multiplied by antler.patience

The profile is in the replicated state, so all nodes use the same one. Change it in service
with "antlerctl timing set". docs/reference/timings.md lists the times.`

func (a *app) timingCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "timing",
		Short:   "Show or change the timing profile of failovers",
		Long:    timingHelp,
		Example: "  antlerctl timing\n  antlerctl timing set standard --reason \"the hosts are overloaded\"",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			reply, err := call(cmd.Context(), a, antlerv1.NewClusterServiceClient, antlerv1.ClusterServiceClient.GetStatus,
				&antlerv1.GetStatusRequest{Local: a.node != ""})
			if err != nil {
				return err
			}

			timing := reply.GetCluster().GetTiming()
			if timing == nil {
				return errors.New("antlerd on " + reply.GetCluster().GetAnsweredBy() + " is too old to have timing profiles: upgrade it")
			}

			return a.show(timing, func(w io.Writer) error { return showTiming(w, timing) })
		},
	}
	cmd.AddCommand(a.timingSet())

	return cmd
}

func (a *app) timingSet() *cobra.Command {
	request := &antlerv1.SetTimingRequest{}

	cmd := &cobra.Command{
		Use:   "set PROFILE",
		Short: "Change the timing profile in service",
		Long: `Change the timing profile of the whole cluster to fast, standard, slow or none; see
"antlerctl timing --help". Nothing restarts. All voters must be reachable, and run a version
that has profiles. The command is safe to repeat.

The cluster records your name (from your certificate) and the reason.`,
		Example: "  antlerctl timing set standard --reason \"the hosts are overloaded\"",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request.Profile = argv[0]

			reply, err := call(cmd.Context(), a, antlerv1.NewClusterServiceClient, antlerv1.ClusterServiceClient.SetTiming, request)
			if err != nil {
				return err
			}

			return a.show(reply, func(w io.Writer) error {
				_, err := fmt.Fprintf(w, "the timing profile is %s\n", reply.GetProfile())

				return err
			})
		},
	}
	cmd.Flags().StringVar(&request.Reason, "reason", "", "reason for the decision, which the cluster records")

	return cmd
}

func showTiming(w io.Writer, timing *antlerv1.Timing) error {
	return table(w, [][]string{
		{"profile", timing.GetProfile()},
		{"lease", timing.GetLease().AsDuration().String()},
		{"grant wait", timing.GetGrantWait().AsDuration().String()},
		{"available", strings.Join(timing.GetProfiles(), ", ")},
	})
}
