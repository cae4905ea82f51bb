package provisioner

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"antler/api/events"
	"antler/services/kubernetes/csidriver"
)

// Kubernetes does not reschedule the pods of an unreachable node, because they may still be running. The
// out-of-service taint asserts that they are not. Kubernetes then deletes the pods, and their controllers recreate
// them on other nodes (https://kubernetes.io/docs/concepts/cluster-administration/node-shutdown/).

// annotationTaint marks a node that antlerd has tainted and must untaint later.
const annotationTaint = csidriver.DriverName + "/out-of-service"

// outOfServiceTaint returns the taint as the Kubernetes documentation specifies it.
func outOfServiceTaint() corev1.Taint {
	return corev1.Taint{Key: corev1.TaintNodeOutOfService, Value: "nodeshutdown", Effect: corev1.TaintEffectNoExecute}
}

// taintAction is the change to make to a node's taint.
type taintAction string

const (
	taintKeep taintAction = "stays"
	// taintWait means that Kubernetes still considers the node ready, so its pods may belong to a live kubelet.
	taintWait   taintAction = "waits"
	taintAdd    taintAction = "put"
	taintRemove taintAction = "taken"
)

// decideTaint returns the action for a node. It never touches a taint that another client added. If an operator
// removes antlerd's taint, it is not added again until the node has recovered.
func decideTaint(node *corev1.Node, dead bool) taintAction {
	_, ours := node.Annotations[annotationTaint]
	tainted := slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeOutOfService })

	switch {
	case dead == ours, dead && tainted:
		return taintKeep
	case !dead:
		return taintRemove
	case slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	}):
		return taintWait
	default:
		return taintAdd
	}
}

// taintInterval is how often the set of dead nodes is polled, and how often a dead node that Kubernetes still
// considers ready is rechecked.
const taintInterval = 2 * time.Second

// checkRBACHint is the next step to suggest when the API server rejects a taint update.
const checkRBACHint = "check that the credentials have the RBAC permissions in deploy/kubernetes"

// runTaints reconciles the node taints until ctx is canceled. It calls the API server only when the set of dead nodes
// has changed or the previous pass did not converge.
func (w *Runner) runTaints(ctx context.Context, p *Provisioner) {
	if w.DeadNodes == nil {
		w.runTaintCleanup(ctx, p)

		return
	}

	ticker := time.NewTicker(taintInterval)
	defer ticker.Stop()

	var handled []string

	for converged := false; ; {
		if dead := w.DeadNodes(); !converged || !slices.Equal(dead, handled) {
			requeue, err := p.syncTaints(ctx, dead, w.Emit)
			converged, handled = err == nil && !requeue, dead

			if ctx.Err() != nil {
				return
			}

			if err != nil {
				err = fmt.Errorf("taint dead nodes: %w: %s", err, checkRBACHint)
			}

			w.updateState(func(c *Connection) { c.TaintsErr = err })
		}

		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// syncTaints taints the dead nodes and untaints the others. It maps Antler node names to Kubernetes node names through
// the CSINodes. It reports whether a node must be rechecked.
func (p *Provisioner) syncTaints(ctx context.Context, dead []string, emit func(kind events.Kind, message string)) (requeue bool, err error) {
	nodes, err := p.CSINodes.List(ctx, metav1.ListOptions{})
	if err != nil {
		return false, err
	}

	var errs []error

	for _, listed := range nodes.Items {
		i := slices.IndexFunc(listed.Spec.Drivers, func(d storagev1.CSINodeDriver) bool { return d.Name == csidriver.DriverName })
		if i < 0 {
			continue
		}

		id := listed.Spec.Drivers[i].NodeID

		action, err := p.syncNodeTaint(ctx, listed.Name, id, slices.Contains(dead, id))
		requeue = requeue || action == taintWait

		switch {
		case err != nil:
			errs = append(errs, err)
		case action == taintAdd:
			emit(events.KubernetesTainted, fmt.Sprintf("%s is dead: tainted Kubernetes node %s so that its pods are deleted", id, listed.Name))
		case action == taintRemove:
			emit(events.KubernetesUntainted, fmt.Sprintf("%s is reachable again: removed the taint from Kubernetes node %s", id, listed.Name))
		}
	}

	return requeue, errors.Join(errs...)
}

func (p *Provisioner) syncNodeTaint(ctx context.Context, name, id string, dead bool) (taintAction, error) {
	node, err := p.Nodes.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return "", err
	}

	// A node of another cluster may have the same name.
	if node.Labels[csidriver.TopologyKey] != p.Cluster {
		return taintKeep, nil
	}

	action := decideTaint(node, dead)

	switch action {
	case taintAdd:
		err = p.patchTaints(ctx, node, p.Now().UTC().Format(time.RFC3339), append(node.Spec.Taints, outOfServiceTaint()))
	case taintRemove:
		err = p.removeTaint(ctx, node)
	case taintKeep, taintWait:
		return action, nil
	}

	if err != nil {
		return action, err
	}

	if action == taintAdd {
		p.Recorder.Eventf(node, corev1.EventTypeWarning, "OutOfService", "%s has been unreachable long enough that it is powered off or has self-fenced: its pods will be deleted", id)
	} else {
		p.Recorder.Eventf(node, corev1.EventTypeNormal, "InService", "%s is reachable again", id)
	}

	return action, nil
}

// patchTaints replaces the node's taints, because the API server cannot merge that list. The patch includes the
// resource version, so it fails if the node was modified concurrently.
func (p *Provisioner) patchTaints(ctx context.Context, node *corev1.Node, annotation any, taints []corev1.Taint) error {
	if taints == nil {
		taints = []corev1.Taint{}
	}

	content, err := json.Marshal(newPatch(node.UID, map[string]any{
		"resourceVersion": node.ResourceVersion, "annotations": map[string]any{annotationTaint: annotation},
	}, patch{"spec": map[string]any{"taints": taints}}))
	if err != nil {
		return err
	}

	_, err = p.Nodes.Patch(ctx, node.Name, types.MergePatchType, content, metav1.PatchOptions{})

	return err
}
