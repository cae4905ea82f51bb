package provisioner

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"antler/api/events"
)

// A pod's bind mount dies with its mfsmount. Restarting a container does not help, because kubelet publishes a volume
// once per pod.

// Pods is a client for the pods of all namespaces.
type Pods interface {
	List(ctx context.Context, o metav1.ListOptions) (*metav1.PartialObjectMetadataList, error)
	// Evict evicts the pod, but not a successor with the same name.
	Evict(ctx context.Context, pod metav1.Object) error
}

type podClient struct {
	MetadataList

	core rest.Interface
}

// Evict implements Pods.
func (c podClient) Evict(ctx context.Context, pod metav1.Object) error {
	body, err := json.Marshal(map[string]any{
		"apiVersion": "policy/v1", "kind": "Eviction",
		"metadata":      metav1.ObjectMeta{Namespace: pod.GetNamespace(), Name: pod.GetName()},
		"deleteOptions": metav1.NewPreconditionDeleteOptions(string(pod.GetUID())),
	})
	if err != nil {
		return err
	}

	// Retries for one PodDisruptionBudget would delay the other pods.
	return c.core.Post().Namespace(pod.GetNamespace()).Resource("pods").Name(pod.GetName()).SubResource("eviction").
		SetHeader("Content-Type", "application/json").Body(body).MaxRetries(0).Do(ctx).Error()
}

// runStalePods reports and evicts the pods with stale mounts until ctx is canceled.
func (w *Runner) runStalePods(ctx context.Context, p *Provisioner) {
	if w.StalePods == nil {
		return
	}

	ticker := time.NewTicker(w.Interval)
	defer ticker.Stop()

	logged := map[string]bool{}

	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}

		err := w.syncStalePods(ctx, p, logged)
		w.updateState(func(c *Connection) { c.StalePodsErr = err })
	}
}

// syncStalePods makes one pass, and returns its first error. logged holds the UIDs that are in the cluster's event log.
func (w *Runner) syncStalePods(ctx context.Context, p *Provisioner, logged map[string]bool) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	stale, err := w.StalePods(ctx)
	if err != nil || len(stale) == 0 {
		return err
	}

	maps.DeleteFunc(logged, func(uid string, _ bool) bool { return !slices.Contains(stale, uid) })

	// The API server cannot select by UID.
	pods, err := p.Pods.List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list pods: %w: %s", err, checkRBACHint)
	}

	for _, pod := range pods.Items {
		uid := string(pod.UID)
		if !slices.Contains(stale, uid) || pod.DeletionTimestamp != nil {
			continue
		}

		// Kubernetes's events expire, so each pass renews this one.
		p.Recorder.Event(&corev1.ObjectReference{APIVersion: "v1", Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID},
			corev1.EventTypeWarning, "StaleMount", "the mfsmount of a volume has exited: the pod must be replaced to use the volume again")

		if !logged[uid] {
			logged[uid] = true

			w.Emit(events.KubernetesPodStale, fmt.Sprintf("pod %s/%s has a stale mount", pod.Namespace, pod.Name))
		}

		// Nothing would recreate a pod without a controller.
		if w.RestartStalePods && metav1.GetControllerOf(&pod) != nil {
			err = cmp.Or(err, w.evict(ctx, p, &pod))
		}
	}

	return err
}

func (w *Runner) evict(ctx context.Context, p *Provisioner, pod metav1.Object) error {
	name := pod.GetNamespace() + "/" + pod.GetName()

	switch err := p.Pods.Evict(ctx, pod); {
	case err == nil:
		w.Emit(events.KubernetesPodEvicted, "evicted pod "+name+", which had a stale mount")
	case !apierrors.IsNotFound(err) && !apierrors.IsConflict(err):
		return fmt.Errorf("evict pod %s: %w", name, err)
	}

	return nil
}
