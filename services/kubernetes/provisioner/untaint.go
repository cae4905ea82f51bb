package provisioner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/services/kubernetes"
)

// runTaintCleanup takes antlerd's own taints off, where the policy doesn't ask for any: it
// may have been turned off while a node was dead. The API server is asked once, and
// again only after an error.
func (w *Work) runTaintCleanup(ctx context.Context, p *Provisioner) {
	for {
		err := p.removeAllTaints(ctx, w.Tell)
		if ctx.Err() != nil {
			return
		}

		if err != nil {
			err = fmt.Errorf("take the taints off that nobody asks for any more: %w: %s", err, checkRBACHint)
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

// removeAllTaints this cluster's nodes, whether they are dead or not. Somebody else's taints
// stay.
func (p *Provisioner) removeAllTaints(ctx context.Context, emit func(kind, message string)) error {
	nodes, err := p.Nodes.List(ctx, metav1.ListOptions{LabelSelector: kubernetes.TopologyKey + "=" + p.Cluster})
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

		p.Recorder.Event(node, corev1.EventTypeNormal, "InService", "dead nodes are not to be tainted any more")
		emit("kubernetes.untainted", fmt.Sprintf("dead nodes are not to be tainted any more: Kubernetes may use its node %s as soon as it is ready", node.Name))
	}

	return errors.Join(errs...)
}

// removeTaint takes antlerd's taint off a node.
func (p *Provisioner) removeTaint(ctx context.Context, node *corev1.Node) error {
	ours := outOfServiceTaint()
	remaining := slices.DeleteFunc(slices.Clone(node.Spec.Taints), func(t corev1.Taint) bool { return t.MatchTaint(&ours) && t.Value == ours.Value })

	return p.patchTaints(ctx, node, nil, remaining)
}
