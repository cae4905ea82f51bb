//go:build controlplane

package provisioner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/services/kubernetes/provisioner"
)

// stalePods runs a provisioner without the policy, and then one with it. The pods are never scheduled, so an eviction
// removes them at once.
func (k *testCase) stalePods() {
	owner, err := k.Admin.CoreV1().ConfigMaps(namespace).Create(k.ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "owner"}}, metav1.CreateOptions{})
	require.NoError(k, err)

	controller := *metav1.NewControllerRef(owner, corev1.SchemeGroupVersion.WithKind("ConfigMap"))
	stale := []string{k.createIdlePod("stale-owned", controller), k.createIdlePod("stale-bare"), "a-pod-that-is-gone"}
	k.createIdlePod("healthy", controller)

	for _, restart := range []bool{false, true} {
		var passes atomic.Int64

		n := startNode(k.T, k.volumes, k.kubeconfig, "n2", 1, func(r *provisioner.Runner) {
			r.RestartStalePods = restart
			r.StalePods = func(context.Context) ([]string, error) {
				passes.Add(1)

				return stale, nil
			}
		})

		await(k.ctx, k.T, "a pass has reported both pods", func() error {
			if passes.Load() < 2 {
				return errors.New("no pass has finished")
			}

			return errors.Join(k.checkStaleEvent("stale-owned"), k.checkStaleEvent("stale-bare"))
		})
		require.NoError(k, n.instance.Connection().StalePodsErr)
		require.Error(k, k.checkStaleEvent("healthy"))
		n.shutdown()

		for name, evicted := range map[string]bool{"stale-owned": restart, "stale-bare": false, "healthy": false} {
			_, err := k.Admin.CoreV1().Pods(namespace).Get(k.ctx, name, metav1.GetOptions{})
			require.Equal(k, evicted, apierrors.IsNotFound(err), "%s: %v", name, err)
		}
	}
}

// createIdlePod creates a pod that no scheduler handles, and returns its UID.
func (k *testCase) createIdlePod(name string, owners ...metav1.OwnerReference) string {
	var pod *corev1.Pod

	// A new control plane rejects pods until it has created the default service account.
	await(k.ctx, k.T, "the pod is created", func() (err error) {
		pod, err = k.Admin.CoreV1().Pods(namespace).Create(k.ctx, &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: name, OwnerReferences: owners},
			Spec:       corev1.PodSpec{SchedulerName: "none", Containers: []corev1.Container{{Name: "main", Image: "none"}}},
		}, metav1.CreateOptions{})

		return err
	})

	return string(pod.UID)
}

func (k *testCase) checkStaleEvent(pod string) error {
	events, err := k.EventsOf(k.ctx, pod)
	if err == nil && !slices.ContainsFunc(events, func(e corev1.Event) bool { return e.Reason == "StaleMount" }) {
		err = fmt.Errorf("%s has no StaleMount event", pod)
	}

	return err
}
