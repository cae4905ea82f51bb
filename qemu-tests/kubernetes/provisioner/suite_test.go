//go:build controlplane

// Package provisioner tests antlerd's provisioner against a real Kubernetes control plane on loopback addresses. A
// local directory stands in for MooseFS, and there is no kubelet.
package provisioner

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/controlplane"
)

const (
	root      = "../../../build/"
	base      = "../../../deploy/kubernetes/base"
	namespace = controlplane.Namespace
	// timeout aborts a test that hangs. It is not a performance target.
	timeout = 5 * time.Minute
)

// suite is the state that all cases share.
type suite struct {
	*controlplane.ControlPlane

	// volumes is the directory that stands in for MooseFS. kubeconfig is the provisioner's, and grants only the
	// permissions in deploy/kubernetes.
	volumes, kubeconfig string
	n1                  *node
}

// testCase is the state of one running case.
type testCase struct {
	*testing.T
	*suite

	ctx    context.Context
	result lab.Case
	// controller is set while the snapshot-controller runs.
	controller bool
}

func TestProvisioner(t *testing.T) {
	report := &lab.Report{Name: "provisioner"}

	t.Cleanup(func() { require.NoError(t, report.Write(root+"reports", os.Stdout)) })

	s := start(t)
	s.n1 = startNode(t, s.volumes, s.kubeconfig, "n1", 1)

	for _, c := range []struct {
		name, promise string
		run           func(*testCase)
	}{
		{"Bound", "claims are provisioned and bound sequentially", (*testCase).bindSequentially},
		{"Delete", "a deleted claim's volume is archived, and its persistent volume is deleted", (*testCase).deleteAndArchive},
		{"Retain", "a retained volume is kept until its reclaim policy changes to Delete", (*testCase).retain},
		{"WrongParameters", "invalid StorageClass parameters are reported in an event on the claim, which can still be deleted", (*testCase).invalidParameters},
		{"Expand", "a claim is expanded without a pod or a node", (*testCase).expand},
		{"AttributesClass", "a new VolumeAttributesClass is applied to a bound claim, and an infeasible one is reported", (*testCase).modifyAttributes},
		{"FirstConsumer", "with WaitForFirstConsumer the volume waits for a node of this cluster", (*testCase).firstConsumer},
		{"Clone", "a claim with another claim as its data source starts as a copy of it", (*testCase).clone},
		{"Snapshot", "a VolumeSnapshot is taken, restored by a claim, and deleted", (*testCase).snapshot},
		{"SnapshotRetained", "a retained snapshot is imported as a static snapshot, and restored", (*testCase).snapshotRetained},
		{"SnapshotHeld", "a deleted VolumeSnapshot stays until the pending claim that names it is restored", (*testCase).snapshotHeld},
		{"SnapshotOfDeletedClaim", "a snapshot is taken although its claim was deleted right after the request", (*testCase).snapshotOfDeletedClaim},
		{"SnapshotError", "a failed VolumeSnapshot has a status.error until it succeeds", (*testCase).snapshotError},
		{"ControllerHeld", "SnapshotHeld beside the snapshot-controller", withController((*testCase).snapshotHeld)},
		{"ControllerDeletedClaim", "SnapshotOfDeletedClaim beside the snapshot-controller", withController((*testCase).snapshotOfDeletedClaim)},
		{"ControllerError", "SnapshotError beside the snapshot-controller", withController((*testCase).snapshotError)},
		{"ControllerRetained", "a retained content that the snapshot-controller created is deleted, and its snapshot imported", withController((*testCase).controllerRetained)},
		{"ControllerOnly", "a VolumeSnapshot that only the snapshot-controller has acted on can be deleted", withController((*testCase).controllerOnly)},
		{"DeadNode", "a dead node gets the out-of-service taint once Kubernetes reports it as not ready, and loses it when it recovers", (*testCase).deadNode},
		{"StalePods", "pods with stale mounts get an event, and are evicted only with the policy and a controller", (*testCase).stalePods},
		{"Kubeconfig", "a missing or invalid kubeconfig is reported, and a corrected one is used immediately", (*testCase).lateKubeconfig},
		{"APIServer", "an unreachable API server is reported, and provisioning resumes when it is back", (*testCase).apiServerRestarted},
		{"Storm", "with a failover during a storm of 500 claims, every claim is bound to exactly one volume", (*testCase).storm},
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()

			k := &testCase{T: t, ctx: ctx, suite: s, result: lab.Case{Name: c.name, Promise: c.promise, Figures: map[string]any{}}}

			// Record the result in a cleanup, because run does not return after FailNow.
			t.Cleanup(func() {
				k.result.Passed = !t.Failed()
				report.Add(k.result)
			})

			c.run(k)
		})
	}
}

// start starts a control plane and writes the provisioner's kubeconfig.
func start(t *testing.T) *suite {
	t.Helper()

	bin := os.Getenv("ANTLER_CONTROLPLANE")
	require.NotEmpty(t, bin, "ANTLER_CONTROLPLANE is not set: run `make test-provisioner`")

	plane, err := controlplane.Start(t.Context(), controlplane.Options{Bin: bin, Dir: t.TempDir()})
	require.NoError(t, err)
	t.Cleanup(func() {
		plane.Close()

		if t.Failed() {
			t.Log(plane.LogTails())
		}
	})

	s := &suite{ControlPlane: plane, volumes: t.TempDir(), kubeconfig: filepath.Join(t.TempDir(), "kubeconfig")}

	token, err := plane.Deploy(t.Context(), base)
	require.NoError(t, err)

	content, err := plane.Kubeconfig("antler-csi", token, controlplane.Host)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(s.kubeconfig, content, 0o600))

	return s
}

// await polls check until it returns no error. On timeout, it fails the test with the last error.
func await(ctx context.Context, t *testing.T, what string, check func() error) {
	t.Helper()
	require.NoError(t, controlplane.Await(ctx, what, check))
}
