package provisioner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/api/events"
	"antler/services/kubernetes/csidriver"
)

// runTaintCleanup removes antlerd's taints when the policy disables tainting: the policy may have been turned off
// while a node was dead. It makes one pass, and retries only after an error.
func (w *Runner) runTaintCleanup(ctx context.Context, p *Provisioner) {
	for {
		err := p.removeAllTaints(ctx, w.Emit)
		if ctx.Err() != nil {
			return
		}

		if err != nil {
			err = fmt.Errorf("remove leftover out-of-service taints: %w: %s", err, checkRBACHint)
		}

		w.updateState(func(c *Connection) { c.TaintsErr = err })

		if err == nil {
			return
		}

		select {
		case <-ctx.Done():
			return
		case <-time.After(w.Interval):
		}
	}
}

// removeAllTaints removes antlerd's taint from this cluster's nodes, dead or not. It keeps taints that other clients
// added.
func (p *Provisioner) removeAllTaints(ctx context.Context, emit func(kind events.Kind, message string)) error {
	nodes, err := p.Nodes.List(ctx, metav1.ListOptions{LabelSelector: csidriver.TopologyKey + "=" + p.Cluster})
	if err != nil {
		return err
	}

	var errs []error

	for i := range nodes.Items {
		node := &nodes.Items[i]
		if _, ours := node.Annotations[annotationTaint]; !ours {
			continue
		}

		if err := p.removeTaint(ctx, node); err != nil {
			errs = append(errs, err)

			continue
		}

		p.Recorder.Event(node, corev1.EventTypeNormal, "InService", "tainting of dead nodes is disabled")
		emit(events.KubernetesUntainted, fmt.Sprintf("tainting of dead nodes is disabled: removed the taint from Kubernetes node %s, which can run pods once it is ready", node.Name))
	}

	return errors.Join(errs...)
}

// removeTaint removes antlerd's taint and annotation from a node.
func (p *Provisioner) removeTaint(ctx context.Context, node *corev1.Node) error {
	ours := outOfServiceTaint()
	remaining := slices.DeleteFunc(slices.Clone(node.Spec.Taints), func(t corev1.Taint) bool { return t.MatchTaint(&ours) && t.Value == ours.Value })

	return p.patchTaints(ctx, node, nil, remaining)
}
