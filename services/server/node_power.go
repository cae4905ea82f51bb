package server

import (
	"context"
	"fmt"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/events"
	"antler/api/reasons"
	"antler/services/operations/apierror"
)

// Power stops the machine.
type Power interface {
	// Leave makes the node give up the active role, and accept it no more until antlerd restarts.
	Leave()
	// Reboot and Off begin a graceful shutdown.
	Reboot() error
	Off() error
}

const (
	actionNone            = antlerv1.PowerAction_POWER_ACTION_UNSPECIFIED
	actionReboot          = antlerv1.PowerAction_POWER_ACTION_REBOOT
	actionShutdown        = antlerv1.PowerAction_POWER_ACTION_SHUTDOWN
	actionClusterShutdown = antlerv1.PowerAction_POWER_ACTION_CLUSTER_SHUTDOWN
)

var actionNames = map[antlerv1.PowerAction]string{
	actionReboot: "reboot", actionShutdown: "shutdown", actionClusterShutdown: "shutdown of the cluster",
}

// stopping serializes power requests, and holds the action that has begun.
type stopping struct {
	sync.Mutex

	action antlerv1.PowerAction
}

// Power implements antlerv1.NodeServiceServer.
func (n *nodeService) Power(ctx context.Context, request *antlerv1.PowerRequest) (*antlerv1.PowerResponse, error) {
	switch action := request.GetAction(); {
	case actionNames[action] == "":
		return nil, apierror.BadField("action", "must be POWER_ACTION_REBOOT or POWER_ACTION_SHUTDOWN")
	case action == actionClusterShutdown && CallerFrom(ctx).Via == "":
		return nil, apierror.BadField("action", "is reserved for nodes: call ShutdownCluster")
	}

	return n.server.power(ctx, request)
}

func (s *Server) power(ctx context.Context, request *antlerv1.PowerRequest) (*antlerv1.PowerResponse, error) {
	if request.GetApply() || request.GetAction() == actionClusterShutdown {
		if err := s.checkPowerControl(); err != nil {
			return nil, err
		}
	}

	s.stopping.Lock()
	defer s.stopping.Unlock()

	reply := &antlerv1.PowerResponse{Node: s.options.Config.Node.Name, BootId: s.bootID(), Begun: s.stopping.action != actionNone}

	switch {
	case s.stopping.action == request.GetAction():
		return reply, nil
	case reply.Begun:
		return nil, apierror.Precondition(reasons.NodeStopping, fmt.Sprintf("a %s has already begun on %s", actionNames[s.stopping.action], reply.Node),
			"wait until the node is back")
	}

	var err error

	reply.Effects, err = s.planPower(ctx, request)
	if err != nil || !request.GetApply() {
		return reply, err
	}

	err = s.beginPower(ctx, request)
	if err != nil {
		return nil, err
	}

	s.stopping.action, reply.Begun = request.GetAction(), true

	return reply, nil
}

func (s *Server) checkPowerControl() error {
	if s.options.Power != nil {
		return nil
	}

	return apierror.New(codes.Unimplemented, reasons.NoPowerControl, "only the host system can stop "+s.options.Config.Node.Name,
		"on Talos, use `talosctl reboot` or `talosctl shutdown`; `antlerctl node list` shows whether the cluster can spare a node")
}

// bootID ignores a failure to read the slots, because a node with a failing card must be able to reboot.
func (s *Server) bootID() string {
	if s.options.Systems == nil {
		return ""
	}

	info, _ := s.options.Systems.Inspect()

	return info.BootID
}

// planPower returns the effects of the request, or its refusal. With force, refusals become effects.
func (s *Server) planPower(ctx context.Context, request *antlerv1.PowerRequest) (effects []string, err error) {
	check := s.operations.CheckClusterShutdown

	if request.GetAction() != actionClusterShutdown {
		check = s.operations.CheckStop

		effects, err = s.operations.StopEffects(ctx)
		if err != nil {
			return nil, err
		}
	}

	// Stopping during a trial boot would roll the upgrade back.
	for _, refusal := range []error{check(ctx), s.checkNoTrial()} {
		switch {
		case refusal == nil:
		case request.GetForce():
			effects = append(effects, "forced although "+status.Convert(refusal).Message())
		default:
			return nil, refusal
		}
	}

	// Force must not override the caller's Ctrl-C or timeout. An upgrade in progress delays the checks by minutes.
	return effects, apierror.Wrap(ctx.Err(), "check the "+actionNames[request.GetAction()])
}

// beginPower begins the action. The node shows its intent and then checks the cluster again, so of two nodes that are
// asked at the same time, at least one sees the other and refuses.
func (s *Server) beginPower(ctx context.Context, request *antlerv1.PowerRequest) (err error) {
	s.observer.leaving.Store(true)

	defer func() { s.observer.leaving.Store(err == nil) }()

	name := actionNames[request.GetAction()]

	switch {
	case request.GetAction() == actionClusterShutdown:
	case request.GetForce():
		name = "forced " + name
	default:
		if err = s.operations.CheckStop(ctx); err != nil {
			return err
		}
	}

	s.options.Events.Emit(events.NodePower, 0, fmt.Sprintf("%s requested a %s", CallerFrom(ctx).Name, name))

	switch request.GetAction() {
	case actionReboot:
		err = s.options.Power.Reboot()
	case actionShutdown:
		err = s.options.Power.Off()
	default:
		// Wait for the end of the call: this node may have yet to notify the others.
		context.AfterFunc(ctx, func() { s.powerOffAfterMaster(context.WithoutCancel(ctx)) })
	}

	if err != nil {
		return apierror.Wrap(err, "begin the "+name)
	}

	s.options.Power.Leave()

	return nil
}
