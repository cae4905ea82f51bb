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

	"antler/services/kubernetes"
)

// Kubernetes leaves the pods of a node that it doesn't hear of where they are: they
// may run. The out-of-service taint is somebody's word that they don't. Then it
// deletes them, and who made them makes them elsewhere
// (https://kubernetes.io/docs/concepts/cluster-administration/node-shutdown/).

// annotationTaint says that a node's taint is antlerd's, to be taken off again.
const annotationTaint = kubernetes.DriverName + "/out-of-service"

// outOfServiceTaint is the taint, as Kubernetes's documentation has it.
func outOfServiceTaint() corev1.Taint {
	return corev1.Taint{Key: corev1.TaintNodeOutOfService, Value: "nodeshutdown", Effect: corev1.TaintEffectNoExecute}
}

// taintAction is what becomes of a node's taint.
type taintAction string

const (
	taintKeep taintAction = "stays"
	// taintWait: Kubernetes still takes the node for ready. Its pods may be those
	// of a kubelet that is alive.
	taintWait   taintAction = "waits"
	taintAdd    taintAction = "put"
	taintRemove taintAction = "taken"
)

// decideTaint a node. Somebody else's taint is left alone, and one that somebody took off
// is not put on again before the node was back.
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

// taintInterval is how old what the quorum says of dead nodes may be, and between
// two looks at a node that Kubernetes still takes for ready.
const taintInterval = 2 * time.Second

// checkRBACHint is what to do where the API server refuses a taint.
const checkRBACHint = "check that the credentials have the rights in deploy/kubernetes"

// runTaints keeps the nodes' taints until ctx ends. The API server is asked only when
// another node is dead or back, and while something is left to do.
func (w *Work) runTaints(ctx context.Context, p *Provisioner) {
	if w.Dead == nil {
		w.runTaintCleanup(ctx, p)

		return
	}

	ticker := time.NewTicker(taintInterval)
	defer ticker.Stop()

	var handled []string

	for converged := false; ; {
		if dead := w.Dead(); !converged || !slices.Equal(dead, handled) {
			requeue, err := p.syncTaints(ctx, dead, w.Tell)
			converged, handled = err == nil && !requeue, dead

			if ctx.Err() != nil {
				return
			}

			if err != nil {
				err = fmt.Errorf("taint the nodes that are dead: %w: %s", err, checkRBACHint)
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

// syncTaints the dead nodes and no others, each under the name that it has in Kubernetes.
// It reports whether one is to be looked at again.
func (p *Provisioner) syncTaints(ctx context.Context, dead []string, emit func(kind, message string)) (requeue bool, err error) {
	nodes, err := p.CSINodes.List(ctx, metav1.ListOptions{})
	if err != nil {
		return false, err
	}

	var errs []error

	for _, listed := range nodes.Items {
		i := slices.IndexFunc(listed.Spec.Drivers, func(d storagev1.CSINodeDriver) bool { return d.Name == kubernetes.DriverName })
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
			emit("kubernetes.tainted", fmt.Sprintf("%s is dead: Kubernetes ends the pods of its node %s", id, listed.Name))
		case action == taintRemove:
			emit("kubernetes.untainted", fmt.Sprintf("%s is heard of again: Kubernetes may use its node %s", id, listed.Name))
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
	if node.Labels[kubernetes.TopologyKey] != p.Cluster {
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
		p.Recorder.Eventf(node, corev1.EventTypeWarning, "OutOfService", "%s was not heard of for so long that it is without power, or has reset itself: its pods are ended", id)
	} else {
		p.Recorder.Eventf(node, corev1.EventTypeNormal, "InService", "%s is heard of again", id)
	}

	return action, nil
}

// patchTaints replaces the list, which the API server can't merge: so it is refused
// if anybody has changed the node since.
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
