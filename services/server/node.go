package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
	"antler/api/reasons"
	"antler/api/resources"
	"antler/services/operations/apierror"
)

type nodeService struct {
	antlerv1.UnimplementedNodeServiceServer
	server *Server
}

// ListNodes implements antlerv1.NodeServiceServer.
func (n *nodeService) ListNodes(ctx context.Context, _ *antlerv1.ListNodesRequest) (*antlerv1.ListNodesResponse, error) {
	return n.server.operations.ListNodes(ctx)
}

// StalePods returns the UIDs of the pods with stale mounts on all reachable nodes.
func (s *Server) StalePods(ctx context.Context) ([]string, error) {
	status, err := s.observer.Status(ctx)

	var pods []string
	for _, node := range status.GetNodes() {
		pods = append(pods, node.GetStalePods()...)
	}

	return pods, err
}

// ListServices implements antlerv1.NodeServiceServer.
func (n *nodeService) ListServices(ctx context.Context, _ *antlerv1.ListServicesRequest) (*antlerv1.ListServicesResponse, error) {
	found, err := n.services(ctx)
	if err != nil {
		return nil, apierror.Wrap(err, "list services")
	}

	return &antlerv1.ListServicesResponse{Node: n.server.options.Config.Node.Name, Services: found}, nil
}

func (n *nodeService) services(ctx context.Context) ([]*antlerv1.Service, error) {
	// A service that has never been started has a spec but no status.
	specs, err := safe.StateListAll[*resources.ContainerSpec](ctx, n.server.options.State)
	if err != nil {
		return nil, err
	}

	statuses, err := safe.StateListAll[*resources.ContainerStatus](ctx, n.server.options.State)
	if err != nil {
		return nil, err
	}

	found := map[string]*antlerv1.Service{}

	for spec := range specs.All() {
		found[spec.Metadata().ID()] = &antlerv1.Service{Name: spec.Metadata().ID()}
	}

	for status := range statuses.All() {
		s := status.TypedSpec()
		found[status.Metadata().ID()] = &antlerv1.Service{
			Name: status.Metadata().ID(), Running: s.Running, Pid: int32(s.PID), Restarts: uint32(s.Restarts),
			ExitCode: int32(s.ExitCode), Adopted: s.Adopted, Error: s.Error,
		}
	}

	out := make([]*antlerv1.Service, 0, len(found))

	for _, service := range found {
		out = append(out, service)
	}

	slices.SortFunc(out, func(a, b *antlerv1.Service) int { return cmp.Compare(a.Name, b.Name) })

	return out, nil
}

// systemLog is the service name under which StreamLogs returns the system journal.
const systemLog = "system"

// StreamLogs implements antlerv1.NodeServiceServer.
func (n *nodeService) StreamLogs(request *antlerv1.StreamLogsRequest, stream antlerv1.NodeService_StreamLogsServer) error {
	if n.server.options.Logs == nil {
		return n.UnimplementedNodeServiceServer.StreamLogs(request, stream)
	}

	send := func(line string) error {
		return stream.Send(&antlerv1.StreamLogsResponse{Lines: []string{strings.ToValidUTF8(line, "?")}})
	}

	if journal := n.server.options.Journal; journal != nil && request.GetService() == systemLog {
		return apierror.Wrap(journal(stream.Context(), int(request.GetTail()), request.GetFollow(), send), "read the system journal")
	}

	found, err := n.services(stream.Context())
	if err != nil {
		return apierror.Wrap(err, "read the log")
	}

	var names []string

	for _, service := range found {
		names = append(names, service.Name)
	}

	if n.server.options.Journal != nil {
		names = append(names, systemLog)
	}

	// The name becomes part of a path, so only known names are accepted.
	if !slices.Contains(names, request.GetService()) {
		return apierror.New(codes.NotFound, reasons.NoService, fmt.Sprintf("no service %q on %s", request.GetService(), n.server.options.Config.Node.Name),
			fmt.Sprintf("use one of: %s", strings.Join(names, ", ")))
	}

	err = n.server.options.Logs(stream.Context(), request.GetService(), int(request.GetTail()), request.GetFollow(), send)

	return apierror.Wrap(err, fmt.Sprintf("read the log of %s", request.GetService()))
}
