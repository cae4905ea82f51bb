//go:build vm

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"antler/qemu-tests/lab/controlplane"
)

const namespace = controlplane.Namespace

const (
	// sharedClass is the StorageClass in deploy/kubernetes. ownClass is a copy of it with per-volume mounts.
	sharedClass = "moosefs"
	ownClass    = "moosefs-own"
)

// createOwnClass creates ownClass.
func (k *testCase) createOwnClass() {
	k.Helper()

	classes := k.plane.Admin.StorageV1().StorageClasses()

	class, err := classes.Get(k.ctx, sharedClass, metav1.GetOptions{})
	k.must(err)

	class.ObjectMeta = metav1.ObjectMeta{Name: ownClass}
	class.Parameters = map[string]string{"mountMode": "volume"}

	_, err = classes.Create(k.ctx, class, metav1.CreateOptions{})
	k.must(err)
}

func (k *testCase) newClaim(name, size string, mode corev1.PersistentVolumeAccessMode) *corev1.PersistentVolumeClaim {
	return controlplane.NewClaim(name, sharedClass, size, mode)
}

// bindClaim creates a claim, waits until it is bound, and returns its persistent volume.
func (k *testCase) bindClaim(bindClaim *corev1.PersistentVolumeClaim) *corev1.PersistentVolume {
	k.Helper()

	claims := k.plane.Admin.CoreV1().PersistentVolumeClaims(namespace)

	_, err := claims.Create(k.ctx, bindClaim, metav1.CreateOptions{})
	k.must(err)

	var volume string

	k.await("claim "+bindClaim.Name+" is bound", func() error {
		now, err := claims.Get(k.ctx, bindClaim.Name, metav1.GetOptions{})
		if err == nil && now.Status.Phase != corev1.ClaimBound {
			err = fmt.Errorf("the claim is %s%s", now.Status.Phase, k.eventsOf(bindClaim.Name))
		}

		volume = now.Spec.VolumeName

		return err
	})

	pv, err := k.plane.Admin.CoreV1().PersistentVolumes().Get(k.ctx, volume, metav1.GetOptions{})
	k.must(err)

	return pv
}

// eventsOf returns the Kubernetes events of an object as text.
func (k *testCase) eventsOf(name string) string {
	events, err := k.plane.EventsOf(k.ctx, name)
	if err != nil {
		return err.Error()
	}

	var b strings.Builder

	for _, event := range events {
		fmt.Fprintf(&b, "; %s: %s", event.Reason, event.Message)
	}

	return b.String()
}

// deleteClaim deletes a claim and waits until its persistent volume is deleted too.
func (k *testCase) deleteClaim(name string, pv *corev1.PersistentVolume) {
	k.Helper()
	k.must(k.plane.Admin.CoreV1().PersistentVolumeClaims(namespace).Delete(k.ctx, name, metav1.DeleteOptions{}))
	k.await("persistent volume "+pv.Name+" is deleted", func() error { return k.plane.CheckVolumeGone(k.ctx, pv.Name) })
}

// resize requests a new size for a claim, and waits until the claim has it.
func (k *testCase) resize(name, size string) {
	k.Helper()

	change := fmt.Sprintf(`{"spec":{"resources":{"requests":{"storage":%q}}}}`, size)
	claims := k.plane.Admin.CoreV1().PersistentVolumeClaims(namespace)

	_, err := claims.Patch(k.ctx, name, types.MergePatchType, []byte(change), metav1.PatchOptions{})
	k.must(err)

	want := resource.MustParse(size)

	k.await("claim "+name+" has "+size, func() error {
		now, err := claims.Get(k.ctx, name, metav1.GetOptions{})
		if err == nil && !want.Equal(*now.Status.Capacity.Storage()) {
			err = fmt.Errorf("the capacity is %s%s", now.Status.Capacity.Storage(), k.eventsOf(name))
		}

		return err
	})
}

// startPod starts a pod on a node, with the claim's volume at /data, and runs a script in it. awaitOutput returns the
// script's output.
func (k *testCase) startPod(name, node, claim, script string) {
	k.Helper()
	k.createPod(name, node, claim, "exec > /dev/termination-log 2>&1\n"+script, nil)
}

func (k *testCase) createPod(name, node, claim, script string, security *corev1.SecurityContext, changes ...func(*corev1.PodSpec)) {
	k.Helper()

	// A writer exits after its current operation. The other pods ignore signals.
	off, grace := false, int64(2)
	if security != nil {
		grace = int64(timeout.Seconds())
	}

	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: namespace},
		Spec: corev1.PodSpec{
			NodeSelector: map[string]string{corev1.LabelHostname: node}, HostNetwork: true, RestartPolicy: corev1.RestartPolicyNever,
			AutomountServiceAccountToken: &off, EnableServiceLinks: &off, TerminationGracePeriodSeconds: &grace,
			// The node has no name servers, and containerd would copy its list.
			DNSPolicy: corev1.DNSNone, DNSConfig: &corev1.PodDNSConfig{Nameservers: []string{"127.0.0.1"}},
			Containers: []corev1.Container{{
				Name: "main", Image: podImage, ImagePullPolicy: corev1.PullNever, Command: []string{"/bin/sh", "-c", script},
				VolumeMounts: []corev1.VolumeMount{{Name: "data", MountPath: "/data"}}, SecurityContext: security,
			}},
			Volumes: []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{
				PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim},
			}}},
		},
	}

	for _, change := range changes {
		change(&pod.Spec)
	}

	_, err := k.plane.Admin.CoreV1().Pods(namespace).Create(k.ctx, pod, metav1.CreateOptions{})
	k.must(err)
}

// awaitRunning waits until a pod is running.
func (k *testCase) awaitRunning(name string) {
	k.Helper()
	k.await("pod "+name+" runs", func() error {
		pod, err := k.plane.Admin.CoreV1().Pods(namespace).Get(k.ctx, name, metav1.GetOptions{})
		if err == nil && pod.Status.Phase != corev1.PodRunning {
			err = fmt.Errorf("the pod is %s%s", pod.Status.Phase, k.eventsOf(name))
		}

		return err
	})
}

// awaitOutput waits until a pod has exited and returns its output. The test fails if the script failed.
func (k *testCase) awaitOutput(name string) string {
	k.Helper()

	var terminated *corev1.ContainerStateTerminated

	k.await("pod "+name+" exits", func() error {
		pod, err := k.plane.Admin.CoreV1().Pods(namespace).Get(k.ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}

		for _, c := range pod.Status.ContainerStatuses {
			if terminated = c.State.Terminated; terminated != nil {
				return nil
			}
		}

		return fmt.Errorf("the pod is %s%s", pod.Status.Phase, k.eventsOf(name))
	})

	if terminated.ExitCode != 0 {
		k.fail("pod %s exited with code %d (%s): %s", name, terminated.ExitCode, terminated.Reason, terminated.Message)
	}

	return terminated.Message
}

// deletePods deletes pods and waits until they and their mounts are gone.
func (k *testCase) deletePods(names ...string) {
	k.Helper()

	for _, name := range names {
		k.must(k.plane.Admin.CoreV1().Pods(namespace).Delete(k.ctx, name, metav1.DeleteOptions{}))
	}

	for _, name := range names {
		k.await("pod "+name+" is deleted", func() error {
			pod, err := k.plane.Admin.CoreV1().Pods(namespace).Get(k.ctx, name, metav1.GetOptions{})
			if apierrors.IsNotFound(err) {
				return nil
			}

			if err != nil {
				return err
			}

			return fmt.Errorf("the pod is %s%s", pod.Status.Phase, k.eventsOf(name))
		})
	}
}

// runPod runs a pod to completion, deletes it and returns its output.
func (k *testCase) runPod(name, node, claim, script string) string {
	k.Helper()

	begin := time.Now()

	k.startPod(name, node, claim, script)
	output := k.awaitOutput(name)
	k.cluster.Logf("pod %s on %s: exited after %.0f s: %q", name, node, time.Since(begin).Seconds(), output)
	k.deletePods(name)

	return output
}

// cleanupTimeout limits deleteLeftovers.
const cleanupTimeout = 2 * time.Minute

// deleteLeftovers deletes the pods and claims of a failed case, so that the next case starts clean.
func (s *suite) deleteLeftovers(t *testing.T) {
	t.Helper()

	ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
	defer cancel()

	core := s.plane.Admin.CoreV1()

	err := errors.Join(
		core.Pods(namespace).DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{}),
		core.PersistentVolumeClaims(namespace).DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{}),
		s.plane.AwaitNoVolumes(ctx))
	if err != nil {
		t.Logf("delete leftover objects: %v", err)
	}
}
