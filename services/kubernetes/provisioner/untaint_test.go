package provisioner

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	k8stesting "k8s.io/client-go/testing"

	"antler/api/events"
	"antler/services/kubernetes/csidriver"
)

// The policy was turned off while a node was tainted, and the first request to the API server fails.
func TestTaintsAreRemovedWhenPolicyIsDisabled(t *testing.T) {
	named := func(name string) func(*corev1.Node) {
		return func(n *corev1.Node) { n.Name = name }
	}
	tainted := func(n *corev1.Node) { n.Spec.Taints = append(n.Spec.Taints, outOfServiceTaint()) }
	ours := func(n *corev1.Node) { n.Annotations = map[string]string{annotationTaint: "1970-01-01T00:16:40Z"} }
	foreign := func(n *corev1.Node) { n.Labels[csidriver.TopologyKey] = "cluster-2" }

	synctest.Test(t, func(t *testing.T) {
		driver := &storagev1.CSINode{ObjectMeta: metav1.ObjectMeta{Name: "rack-4"}, Spec: storagev1.CSINodeSpec{Drivers: []storagev1.CSINodeDriver{{Name: csidriver.DriverName, NodeID: "n4"}}}}
		fx := newFixture(newNode(tainted, ours), newNode(named("rack-2"), tainted), newNode(named("rack-3"), tainted, ours, foreign), newNode(named("rack-4")), driver)

		calls := 0
		fx.api.PrependReactor("list", "nodes", func(k8stesting.Action) (bool, runtime.Object, error) {
			calls++

			return calls == 1, nil, errNoLease
		})

		var emitted []string

		w := &Runner{Interval: time.Minute, Emit: func(kind events.Kind, _ string) { emitted = append(emitted, string(kind)) }}

		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan struct{})

		go func() {
			defer close(ended)
			w.runTaints(ctx, fx.Provisioner)
		}()

		synctest.Wait()
		require.ErrorIs(t, w.Connection().TaintsErr, errNoLease)
		require.ErrorContains(t, w.Connection().TaintsErr, "check that the credentials have the RBAC permissions")

		time.Sleep(time.Hour)
		synctest.Wait()
		require.NoError(t, w.Connection().TaintsErr)

		var asked []string

		for _, a := range fx.api.Actions() {
			asked = append(asked, a.GetVerb()+" "+a.GetResource().Resource)
		}

		require.Equal(t, []string{"list nodes", "list nodes", "patch nodes"}, asked, "no unnecessary requests")
		require.Equal(t, []string{"kubernetes.untainted"}, emitted)
		require.Contains(t, <-fx.events.Events, "Normal InService tainting of dead nodes is disabled")

		for name, taints := range map[string]int{"rack-1": 1, "rack-2": 2, "rack-3": 2, "rack-4": 1} {
			n, err := fx.api.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
			require.NoError(t, err)
			require.Len(t, n.Spec.Taints, taints, name)
			require.Equal(t, name == "rack-3", n.Annotations[annotationTaint] != "", name)
		}

		stop()
		<-ended
	})
}

// The real client lists only this cluster's nodes, and can decode a NodeList.
func TestNodesAreListedByClusterLabel(t *testing.T) {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "/api/v1/nodes", r.URL.Path)
		assert.Equal(t, csidriver.TopologyKey+"=cluster-1", r.URL.Query().Get("labelSelector"))
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"apiVersion":"v1","kind":"NodeList","items":[{"metadata":{"name":"rack-1"}}]}`)
	}))
	defer api.Close()

	clients, err := Connect(&rest.Config{Host: api.URL}, func() error { return nil })
	require.NoError(t, err)

	p := &Provisioner{Clients: clients, Cluster: "cluster-1"}
	require.NoError(t, p.removeAllTaints(t.Context(), nil))
}
