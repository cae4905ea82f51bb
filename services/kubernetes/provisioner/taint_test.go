package provisioner

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	k8stesting "k8s.io/client-go/testing"

	"antler/api/events"
	"antler/services/kubernetes/csidriver"
)

// newNode returns the Kubernetes node of n1, which has a different name.
func newNode(change ...func(*corev1.Node)) *corev1.Node {
	node := &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: "rack-1", UID: "u1", ResourceVersion: "1", Labels: map[string]string{csidriver.TopologyKey: "cluster-1"}},
		Spec:       corev1.NodeSpec{Taints: []corev1.Taint{{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute}}},
		Status:     corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}}},
	}

	for _, c := range change {
		c(node)
	}

	return node
}

func TestDecideTaint(t *testing.T) {
	ready := func(n *corev1.Node) { n.Status.Conditions[0].Status = corev1.ConditionTrue }
	tainted := func(n *corev1.Node) { n.Spec.Taints = append(n.Spec.Taints, outOfServiceTaint()) }
	ours := func(n *corev1.Node) { n.Annotations = map[string]string{annotationTaint: "1970-01-01T00:16:40Z"} }

	for name, tc := range map[string]struct {
		node *corev1.Node
		dead bool
		want taintAction
	}{
		"alive":                                    {newNode(ready), false, taintKeep},
		"unreachable, not confirmed dead":          {newNode(), false, taintKeep},
		"dead":                                     {newNode(), true, taintAdd},
		"dead, kubelet still ready":                {newNode(ready), true, taintWait},
		"dead and tainted":                         {newNode(tainted, ours), true, taintKeep},
		"dead, tainted by another client":          {newNode(tainted), true, taintKeep},
		"dead, taint removed by the operator":      {newNode(ours), true, taintKeep},
		"recovered":                                {newNode(tainted, ours), false, taintRemove},
		"recovered, tainted by another client":     {newNode(tainted), false, taintKeep},
		"recovered, taint removed by the operator": {newNode(ours), false, taintRemove},
	} {
		require.Equal(t, tc.want, decideTaint(tc.node, tc.dead), name)
	}
}

func TestDeadNodeIsTainted(t *testing.T) {
	csiNode := func(name, driver string) *storagev1.CSINode {
		return &storagev1.CSINode{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: storagev1.CSINodeSpec{Drivers: []storagev1.CSINodeDriver{
			{Name: "disk.csi.example", NodeID: "n1"}, {Name: driver, NodeID: "n1"},
		}}}
	}
	foreign := newNode(func(n *corev1.Node) { n.Name, n.Labels[csidriver.TopologyKey] = "rack-2", "cluster-2" })
	other := newNode(func(n *corev1.Node) { n.Name = "rack-3" })
	fx := newFixture(newNode(), foreign, other, csiNode("rack-1", csidriver.DriverName), csiNode("rack-2", csidriver.DriverName), csiNode("rack-3", "nfs.csi.example"))

	var emitted []string

	pass := func(dead ...string) {
		t.Helper()

		requeue, err := fx.syncTaints(t.Context(), dead, func(kind events.Kind, _ string) { emitted = append(emitted, string(kind)) })
		require.NoError(t, err)
		require.False(t, requeue)
	}
	node := func(name string) *corev1.Node {
		t.Helper()

		n, err := fx.api.CoreV1().Nodes().Get(t.Context(), name, metav1.GetOptions{})
		require.NoError(t, err)

		return n
	}

	pass()
	require.Len(t, node("rack-1").Spec.Taints, 1, "a node is not tainted before it is dead")

	for range 2 {
		pass("n1")
		require.Equal(t, append(newNode().Spec.Taints, outOfServiceTaint()), node("rack-1").Spec.Taints)
		require.Equal(t, "1970-01-01T00:16:40Z", node("rack-1").Annotations[annotationTaint])
	}

	patched := slices.DeleteFunc(fx.api.Actions(), func(a k8stesting.Action) bool { return !a.Matches("patch", "nodes") })
	require.Len(t, patched, 1)
	require.Contains(t, string(patched[0].(k8stesting.PatchAction).GetPatch()), `"resourceVersion":"1"`, "the patch is conditional on the resource version")

	require.Len(t, node("rack-2").Spec.Taints, 1, "another cluster's n1")
	require.Len(t, node("rack-3").Spec.Taints, 1, "another driver's n1")

	for range 2 {
		pass()
		require.Equal(t, newNode().Spec.Taints, node("rack-1").Spec.Taints)
		require.NotContains(t, node("rack-1").Annotations, annotationTaint)
	}

	require.Equal(t, []string{"kubernetes.tainted", "kubernetes.untainted"}, emitted)
	require.Contains(t, <-fx.events.Events, "Warning OutOfService n1 has been unreachable")
	require.Contains(t, <-fx.events.Events, "Normal InService n1 is reachable again")
}
