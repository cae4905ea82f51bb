package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	antlerv1 "antler/api/antler/v1"
	"antler/api/client"
)

// planConfigure prints what each file would change on its node. It fails if any node would refuse its file.
func (a *app) planConfigure(ctx context.Context, c *client.Client, configs []client.NodeConfig, force bool) error {
	var failed nodeErrors

	for _, cfg := range configs {
		plan, err := c.PlanConfigure(ctx, cfg, force)
		if err != nil {
			failed = append(failed, nodeError{cfg.Node, err})

			continue
		}

		err = a.show(plan, func(w io.Writer) error {
			_, err := io.WriteString(w, describeConfigurePlan(plan))

			return err
		})
		if err != nil {
			return err
		}

		if plan.GetRefusal() != "" {
			failed = append(failed, nodeError{cfg.Node, errors.New(plan.GetRefusal())})
		}
	}

	a.note("dry run: nothing was changed")

	return failed.err("check the configuration")
}

func describeConfigurePlan(plan *antlerv1.ConfigureResponse) string {
	var b strings.Builder

	switch {
	case plan.GetInForce():
		return plan.GetNode() + ": configuration unchanged\n"
	case plan.GetRefusal() != "":
		fmt.Fprintf(&b, "%s: would refuse this change\n", plan.GetNode())
	case plan.GetRestartsMachine():
		fmt.Fprintf(&b, "%s: would reboot\n", plan.GetNode())
	default:
		fmt.Fprintf(&b, "%s: would restart antlerd only\n", plan.GetNode())
	}

	for _, change := range plan.GetChanges() {
		if change.GetFrom() == change.GetTo() { // both are hidden
			fmt.Fprintf(&b, "  %s: replaced\n", change.GetPath())
		} else {
			fmt.Fprintf(&b, "  %s: %s -> %s\n", change.GetPath(), cmp.Or(change.GetFrom(), "(unset)"), cmp.Or(change.GetTo(), "(unset)"))
		}
	}

	if len(plan.GetChanges()) == 0 {
		b.WriteString("  this node's antlerd is too old to list the changes, or to tell whether the cluster's state allows them\n")
	}

	if plan.GetWaitsFor() != "" {
		fmt.Fprintf(&b, "  the reboot would wait: %s\n", plan.GetWaitsFor())
	}

	return b.String()
}
