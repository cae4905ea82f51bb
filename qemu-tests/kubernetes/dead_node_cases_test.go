//go:build vm

package kubernetes

import (
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/api/config"
	"antler/qemu-tests/lab/controlplane"
)

// rescheduleLimit is how long a pod may take to run on another node after its node is declared dead. It covers
// Kubernetes's pod garbage collector, which runs every 20 s, and an emulated kubelet.
const rescheduleLimit = 3 * time.Minute

// deadNodePolicy enables dead node handling, with defaults for all other settings.
func deadNodePolicy() config.DeadNode { return config.DeadNode{Release: true, Taint: true} }

// podDeadNode cuts the power of a node that runs a StatefulSet's pod, and leaves it off until the pod has moved.
func (k *testCase) podDeadNode() {
	k.ensureKubelets()

	pv := k.bindClaim(k.newClaim("stays", "64Mi", corev1.ReadWriteOnce))
	sets := k.plane.Admin.AppsV1().StatefulSets(namespace)

	_, err := sets.Create(k.ctx, k.statefulSet("set", "stays", "n3"), metav1.CreateOptions{})
	k.must(err)
	k.awaitPodOn("set-0", "n3")

	// The pod creates this directory after fsync returns. Only then is its write acknowledged.
	k.await("the pod has written", func() error {
		_, err := k.podNode.Console().Run(k.ctx, "test -d /var/lib/kubelet/pods/*/volumes/kubernetes.io~csi/*/mount/synced")

		return err
	})

	cut := k.cluster.PowerCut(k.podNode)

	// The pod must move after the node is declared dead, and not much later.
	k.must(controlplane.Await(k.ctx, "the pod runs on n2", func() error { return k.checkPodOn("set-0", "n2") }))

	moved := time.Since(cut)
	k.result.Figures["moved_ms"] = moved.Milliseconds()
	k.cluster.Logf("the pod runs on n2 %.0f s after the cut", moved.Seconds())

	if dead := config.DefaultDeadAfter; moved < dead || moved > dead+rescheduleLimit {
		k.fail("the pod was rescheduled after %s, want %s to %s", moved, dead, dead+rescheduleLimit)
	}

	k.must(k.cluster.AwaitProblem(k.ctx, "NODE_RELEASED", k.podNode.Name))

	// Delete the pod explicitly, instead of relying on the garbage collector.
	k.must(sets.Delete(k.ctx, "set", metav1.DeleteOptions{}))
	k.must(k.plane.Admin.CoreV1().Pods(namespace).Delete(k.ctx, "set-0", metav1.DeleteOptions{}))
	k.await("the pod is deleted", func() error {
		pods, err := k.plane.Admin.CoreV1().Pods(namespace).List(k.ctx, metav1.ListOptions{})
		if err == nil && len(pods.Items) > 0 {
			err = fmt.Errorf("%d pods remain", len(pods.Items))
		}

		return err
	})

	if output := k.runPod("reads", "n2", "stays", "cat /data/first"); output != "n3\n" {
		k.fail("the other node read %q", output)
	}

	k.must(k.cluster.PowerOn(k.ctx, k.podNode))
	k.ensureKubelets()
	k.await("the recovered node has no taint", func() error { return k.checkNodeReady("n3") })
	k.deleteClaim("stays", pv)
	k.checkNoMounts()
}

// statefulSet returns a StatefulSet of one pod that prefers node but can run on another. On its first run, the pod
// writes the name of its node.
func (k *testCase) statefulSet(name, claim, node string) *appsv1.StatefulSet {
	one, off, grace := int32(1), false, int64(2)
	labels := map[string]string{"set": name}
	script := "[ -e /data/synced ] || { echo $NODE | dd of=/data/first conv=fsync && mkdir /data/synced; }\nexec sleep 3600"

	return &appsv1.StatefulSet{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: namespace},
		Spec: appsv1.StatefulSetSpec{
			Replicas: &one, Selector: &metav1.LabelSelector{MatchLabels: labels},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: labels},
				Spec: corev1.PodSpec{
					HostNetwork: true, AutomountServiceAccountToken: &off, EnableServiceLinks: &off, TerminationGracePeriodSeconds: &grace,
					DNSPolicy: corev1.DNSNone, DNSConfig: &corev1.PodDNSConfig{Nameservers: []string{"127.0.0.1"}},
					Affinity: &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
						PreferredDuringSchedulingIgnoredDuringExecution: []corev1.PreferredSchedulingTerm{{Weight: 100, Preference: corev1.NodeSelectorTerm{
							MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{node}}},
						}}},
					}},
					Containers: []corev1.Container{{
						Name: "main", Image: podImage, ImagePullPolicy: corev1.PullNever, Command: []string{"/bin/sh", "-c", script},
						Env: []corev1.EnvVar{{Name: "NODE", ValueFrom: &corev1.EnvVarSource{
							FieldRef: &corev1.ObjectFieldSelector{FieldPath: "spec.nodeName"},
						}}},
						VolumeMounts: []corev1.VolumeMount{{Name: "data", MountPath: "/data"}},
					}},
					Volumes: []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{
						PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim},
					}}},
				},
			},
		},
	}
}

// checkPodOn returns an error unless the pod is running on the node.
func (k *testCase) checkPodOn(name, node string) error {
	pod, err := k.plane.Admin.CoreV1().Pods(namespace).Get(k.ctx, name, metav1.GetOptions{})
	if err == nil && (pod.Spec.NodeName != node || pod.Status.Phase != corev1.PodRunning || pod.DeletionTimestamp != nil) {
		err = fmt.Errorf("the pod is %s on %q%s", pod.Status.Phase, pod.Spec.NodeName, k.eventsOf(name))
	}

	return err
}

func (k *testCase) awaitPodOn(name, node string) {
	k.Helper()
	k.await("pod "+name+" runs on "+node, func() error { return k.checkPodOn(name, node) })
}
