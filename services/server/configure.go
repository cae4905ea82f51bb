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
	case errors.Is(err, config.ErrOtherEngine):
		return nil, apierror.New(codes.InvalidArgument, reasons.ConfigRefused, err.Error(), config.OtherEngineHint+"; nothing was changed")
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

	err = s.checkConfigChange(ctx, next, request.GetForce())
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

// checkConfigChange returns why the node cannot apply next now. Even force does not allow a change during a trial boot:
// after a rollback, the previous system would not start with a stored key that it does not know.
func (s *Server) checkConfigChange(ctx context.Context, next *config.Config, force bool) error {
	err := s.operations.CheckConfigChange(ctx, next, force)
	if err != nil {
		return err
	}

	return s.checkNoTrial()
}

// checkNoTrial returns an error during the trial boot of an upgrade.
func (s *Server) checkNoTrial() error {
	if s.options.Systems == nil {
		return nil
	}

	// Outside a trial boot the state of the slots does not matter, so neither does a failure to read it.
	info, err := s.options.Systems.Inspect()

	switch {
	case !info.Boot.Trial || info.State.Slot == info.Boot.Slot:
		return nil
	case err != nil:
		return apierror.Wrap(err, "inspect the system")
	default:
		return apierror.Precondition(reasons.NotHealthy, s.options.Config.Node.Name+" is in the trial boot of an upgrade",
			"wait until the upgrade is committed or rolled back, then retry")
	}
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
