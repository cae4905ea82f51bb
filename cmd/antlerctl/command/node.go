package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/client"
)

func (a *app) servicesCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "services",
		Short: "List the MooseFS processes",
		Long: `List the MooseFS processes that antlerd supervises, on every reachable node or on the
node selected with --node. With -o json there is one object per node; that of an
unreachable node has "not_asked": true.`,
		Example: "  antlerctl services\n  antlerctl services -n n2",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.services(cmd.Context())
		},
	}
}

func (a *app) services(ctx context.Context) error {
	if a.node != "" {
		reply, err := a.servicesOf(ctx, "") // the connection already goes to a.node
		if err != nil {
			return err
		}

		return a.show(reply, func(w io.Writer) error { return showServices(w, []*antlerv1.ListServicesResponse{reply}) })
	}

	alive, unreachable, err := a.nodesByReachability(ctx)
	if err != nil {
		return err
	}

	var (
		responses []*antlerv1.ListServicesResponse
		failed    nodeErrors
	)

	for _, node := range alive {
		reply, err := a.servicesOf(ctx, node)
		if err != nil {
			failed = append(failed, nodeError{node, err})

			continue
		}

		responses = append(responses, reply)
	}

	if a.output == formatTable {
		return cmp.Or(failed.err("list the services"), showServices(a.Out, responses))
	}

	return cmp.Or(a.showEachResponse(responses, unreachable), failed.err("list the services"))
}

func (a *app) servicesOf(ctx context.Context, node string) (*antlerv1.ListServicesResponse, error) {
	return call(client.ForwardTo(ctx, node), a, antlerv1.NewNodeServiceClient, antlerv1.NodeServiceClient.ListServices, &antlerv1.ListServicesRequest{})
}

// showEachResponse prints the responses, and a placeholder for each unreachable node, so that a script does not
// conclude that the node does not exist.
func (a *app) showEachResponse(responses []*antlerv1.ListServicesResponse, unreachable []string) error {
	for _, reply := range responses {
		err := a.show(reply, nil)
		if err != nil {
			return err
		}
	}

	for _, node := range unreachable {
		err := a.showRaw(fmt.Appendf(nil, `{"node":%q,"services":[],"not_asked":true}`, node), "  ")
		if err != nil {
			return err
		}
	}

	return nil
}

// nodesByReachability returns the names of the reachable and of the unreachable nodes. It prints a note for each
// unreachable one.
func (a *app) nodesByReachability(ctx context.Context) (alive, unreachable []string, err error) {
	cluster, err := a.clusterStatus(ctx)
	if err != nil {
		return nil, nil, err
	}

	for _, node := range cluster.GetNodes() {
		if node.GetAlive() {
			alive = append(alive, node.GetName())

			continue
		}

		unreachable = append(unreachable, node.GetName())
		a.note("skipping %s: it is unreachable", node.GetName())
	}

	return alive, unreachable, nil
}

// nodeError is the error from one of several nodes.
type nodeError struct {
	node string
	error
}

// nodeErrors collects the errors of a request that was sent to several nodes.
type nodeErrors []nodeError

// err returns one error that names every failed node, or nil if none failed.
func (f nodeErrors) err(operation string) error {
	if len(f) == 0 {
		return nil
	}

	var lines []string
	for _, one := range f {
		lines = append(lines, one.node+": "+errorMessage(client.DecodeError(one.error)))
	}

	return reasonError{fmt.Errorf("%s: %s", operation, strings.Join(lines, "; ")), status.Code(f[0].error), "NODES_FAILED"}
}

func showServices(w io.Writer, responses []*antlerv1.ListServicesResponse) error {
	rows := [][]string{{"NODE", "SERVICE", "STATE", "PID", "RESTARTS", "ERROR"}}

	for _, reply := range responses {
		for _, s := range reply.GetServices() {
			state, pid := "stopped", ""
			if s.GetExitCode() != 0 {
				state = fmt.Sprintf("exited (%d)", s.GetExitCode())
			}

			if s.GetRunning() {
				state, pid = "running", fmt.Sprint(s.GetPid())
			}

			rows = append(rows, []string{reply.GetNode(), s.GetName(), state, pid, fmt.Sprint(s.GetRestarts()), s.GetError()})
		}
	}

	return table(w, rows)
}

func (a *app) logsCommand() *cobra.Command {
	request := &antlerv1.StreamLogsRequest{}

	cmd := &cobra.Command{
		Use:   "logs SERVICE",
		Short: "Show the log of a service or of a node's system",
		Long: `Show the log of a service. "antlerctl services" lists the service names. Without --node,
the command reads the local node when it uses the unix socket, and the active node
otherwise. Use --node for a service that runs on several nodes.

The name "system" selects the journal of an appliance node: antlerd, the kernel and k3s.
It includes earlier boots, but may lack up to ten minutes before a power failure.`,
		Example: "  antlerctl logs mfsmaster            # on the active node\n  antlerctl logs mfschunkserver -n n3 --tail 20\n  antlerctl logs system -n n1 --tail 50\n  antlerctl logs mfsmaster -n n1 -f",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request.Service = argv[0]

			err := a.selectActiveNode(cmd.Context())
			if err != nil {
				return err
			}

			return a.streamLogs(cmd, request)
		},
	}
	cmd.Flags().BoolVarP(&request.Follow, "follow", "f", false, "stream new lines until Ctrl-C")
	cmd.Flags().Uint32Var(&request.Tail, "tail", 0, "number of past lines to show (0: all)")

	return cmd
}

// selectActiveNode makes the active node the default for --node. It does nothing when the unix socket is used.
func (a *app) selectActiveNode(ctx context.Context) error {
	path, err := a.configPath()
	if err != nil || path == "" || a.node != "" {
		return err
	}

	cluster, err := a.clusterStatus(ctx)
	if err != nil {
		return err
	}

	if a.node = cluster.GetServing().GetNode(); a.node == "" {
		return reasonError{
			errors.New("there is no active node: select a node with -n NODE; `antlerctl services` lists the services of each node"),
			codes.FailedPrecondition, "NOBODY_SERVES",
		}
	}

	a.note("showing the active node, %s (use -n to select another)", a.node)

	return nil
}

func (a *app) streamLogs(cmd *cobra.Command, request *antlerv1.StreamLogsRequest) error {
	call := func(ctx context.Context, conn *client.Conn) (antlerv1.NodeService_StreamLogsClient, error) {
		return antlerv1.NewNodeServiceClient(conn).StreamLogs(ctx, request)
	}

	return stream(a, cmd, request.Follow, call, func(w io.Writer, reply *antlerv1.StreamLogsResponse) error {
		_, err := fmt.Fprintln(w, strings.Join(reply.GetLines(), "\n"))

		return err
	})
}

func (a *app) getCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "get [TYPE [ID]]",
		Short: "Show a node's resources, or list the resource types",
		Long: `Show resources, which make up a node's state. Without TYPE, list the resource types.

Each node has its own resources. Without --node the command reads the first node that
responds, and names it in the first line. To trace a failover, read these types in
order: authority, replicaspec, replica, masterspec, master, addressspec, address.`,
		Example: "  antlerctl get                       # list the types\n  antlerctl get authority -n n1 -o yaml\n  antlerctl get report n2",
		Args:    args(cobra.MaximumNArgs(2)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request := &antlerv1.GetResourcesRequest{}
			if len(argv) > 0 {
				request.Type = argv[0]
			}

			if len(argv) > 1 {
				request.Id = argv[1]
			}

			reply, err := call(cmd.Context(), a, antlerv1.NewNodeServiceClient, antlerv1.NodeServiceClient.GetResources, request)
			if err != nil {
				return err
			}

			return a.showGetResponse(request.GetType(), reply)
		},
	}
}

func (a *app) showGetResponse(kind string, reply *antlerv1.GetResourcesResponse) error {
	switch {
	case a.output != formatTable:
		return a.showSpecs(reply)
	case kind == "":
		return showTypes(a.Out, reply)
	case len(reply.GetResources()) == 0:
		a.note("no %s found on %s: `antlerctl get` describes each type", kind, reply.GetNode())
	}

	return showResources(a.Out, reply)
}

// showTypes lists the resource types.
func showTypes(w io.Writer, reply *antlerv1.GetResourcesResponse) error {
	rows := [][]string{{"TYPE", "DESCRIPTION"}}

	for _, r := range reply.GetResources() {
		rows = append(rows, []string{r.GetName(), r.GetMeaning()})
	}

	return table(w, rows)
}

// showResources prints a heading and the complete spec of each resource.
func showResources(w io.Writer, reply *antlerv1.GetResourcesResponse) error {
	for _, r := range reply.GetResources() {
		spec := "  " + strings.ReplaceAll(strings.TrimSpace(r.GetYaml()), "\n", "\n  ")

		_, err := fmt.Fprintf(w, "%s on %s (%s, version %s)\n%s\n", r.GetId(), reply.GetNode(), r.GetType(), r.GetVersion(), spec)
		if err != nil {
			return err
		}
	}

	return nil
}

// showSpecs prints resources in the Kubernetes style, as metadata and spec.
func (a *app) showSpecs(reply *antlerv1.GetResourcesResponse) error {
	for _, r := range reply.GetResources() {
		meta := fmt.Sprintf(`{"metadata":{"node":%q,"type":%q,"id":%q,"version":%q,"phase":%q,"owner":%q},"spec":%s}`,
			reply.GetNode(), r.GetType(), r.GetId(), r.GetVersion(), r.GetPhase(), r.GetOwner(), r.GetJson())

		var err error
		if a.output == formatYAML {
			err = a.showYAML([]byte(meta))
		} else {
			_, err = fmt.Fprintln(a.Out, meta)
		}

		if err != nil {
			return err
		}
	}

	return nil
}
