package server

import (
	"context"
	"errors"
	"fmt"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/events"
	"antler/api/reasons"
	"antler/services/health"
	"antler/services/operations/apierror"
)

// Configuration manages the node's configuration file.
type Configuration interface {
	// Check validates the file and returns the complete configuration that would result from it.
	Check(raw []byte) (*config.Config, error)
	// Replace replaces the file that antlerd reads at startup.
	Replace(raw []byte) error
	// Restart restarts antlerd. The processes that it supervises keep running.
	Restart() error
}

// Configure implements antlerv1.NodeServiceServer.
func (n *nodeService) Configure(ctx context.Context, request *antlerv1.ConfigureRequest) (*antlerv1.ConfigureResponse, error) {
	s := n.server
	if s.options.Configuration == nil {
		return nil, apierror.New(codes.Unimplemented, reasons.NotConfiguredHere, fmt.Sprintf("the host system of %s manages antlerd's configuration", s.options.Config.Node.Name),
			"on Talos, use `talosctl patch mc`")
	}

	running := s.options.Config

	next, err := s.options.Configuration.Check(request.GetConfig())
	if err != nil {
		return nil, apierror.New(codes.InvalidArgument, reasons.ConfigRefused, err.Error(), "nothing was changed")
	}

	switch err := running.CheckIdentity(next); {
	case errors.Is(err, config.ErrOtherCA):
		return nil, apierror.New(codes.InvalidArgument, reasons.ConfigRefused, err.Error(), "generate it with this cluster's ca.yaml; nothing was changed")
	case err != nil:
		return nil, apierror.New(codes.InvalidArgument, reasons.ConfigRefused, err.Error(), "give each node its own file; nothing was changed")
	}

	reply := &antlerv1.ConfigureResponse{Node: running.Node.Name, InForce: running.Equal(next), RestartsMachine: running.NeedsReboot(next)}

	status, err := s.observer.Status(ctx)
	if err != nil {
		return nil, apierror.Wrap(err, "get status")
	}

	reply.Missing = health.NodeProblem(status, reply.GetNode())

	if reply.GetInForce() {
		return reply, nil
	}

	if request.GetCheck() {
		return reply, s.planConfigure(ctx, reply, next, request.GetForce())
	}

	err = s.operations.CheckConfigChange(ctx, next, request.GetForce())
	if err != nil {
		return nil, err
	}

	s.configuring.Lock()
	err = s.options.Configuration.Replace(request.GetConfig())
	s.configuring.Unlock()

	if err != nil {
		return nil, apierror.Wrap(err, "configure "+reply.GetNode())
	}

	s.options.Events.Emit(events.NodeConfigured, 0, CallerFrom(ctx).Name+" replaced this node's configuration")

	// Restart only when the call has finished, so that the reply is sent first.
	context.AfterFunc(ctx, func() { n.restart(reply.GetRestartsMachine()) })

	return reply, nil
}

// restart applies the new configuration by restarting antlerd, or by rebooting the machine.
func (n *nodeService) restart(reboot bool) {
	err := errors.New("this system does not support reboots")

	switch {
	case !reboot:
		err = n.server.options.Configuration.Restart()
	case n.server.options.Systems != nil:
		err = n.server.options.Systems.Restart()
	}

	if err != nil {
		n.server.options.Logger.Error("cannot restart to apply the new configuration: reboot this machine", zap.Error(err))
	}
}
