package server

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/client"
	"antler/api/config"
	"antler/services/operations/apierror"
)

// planConfigure adds to the reply of a dry run what next changes, and what would keep the node from applying it.
func (s *Server) planConfigure(ctx context.Context, reply *antlerv1.ConfigureResponse, next *config.Config, force bool) error {
	changes, err := s.options.Config.Diff(next)
	if err != nil {
		return apierror.Wrap(err, "compare the configurations")
	}

	for _, change := range changes {
		reply.Changes = append(reply.Changes, &antlerv1.ConfigChange{Path: change.Path, From: change.From, To: change.To})
	}

	err = s.checkConfigChange(ctx, next, force)

	switch {
	case status.Code(err) != codes.FailedPrecondition:
		return err
	case client.HasReason(err, client.ReasonNotHealthy):
		reply.WaitsFor = status.Convert(err).Message()
	default:
		reply.Refusal = status.Convert(err).Message()
	}

	return nil
}
