//go:build vm

package kubernetes

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/controlplane"
	"antler/services/kubernetes/csidriver"
)

// kubeletNodes are the nodes that run pods: n2, which may also be the active node, and n3, which is not at first. n1
// has no kubelet; whether it is active depends on the earlier cases.
var kubeletNodes = []string{"n2", "n3"}

// kubeconfigPath is the path of antlerd's kubeconfig on the nodes.
const kubeconfigPath = "/var/lib/antler/kubeconfig"

// dialNode is the type of controlplane.Options.DialNode.
type dialNode = func(ctx context.Context, node string, port int) (net.Conn, error)

// kubeletPort is the port of kubelet's API.
const kubeletPort = 10250

// startControlPlane starts the control plane on this host. It also returns the files that the image's machines need to
// reach the control plane and, unless they are native, to run kubelet.
func startControlPlane(t *testing.T, image lab.Image, agent string, dial dialNode) (*controlplane.ControlPlane, []string) {
	t.Helper()

	bin := os.Getenv("ANTLER_CONTROLPLANE")
	require.NotEmpty(t, bin, "ANTLER_CONTROLPLANE is not set: run `make test-kubernetes`")

	dir, err := filepath.Abs(root + "lab/kubernetes-plane")
	require.NoError(t, err)
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "files"), 0o755))

	plane, err := controlplane.Start(t.Context(), controlplane.Options{Bin: bin, Dir: dir, Nodes: kubeletNodes, DialNode: dial})
	require.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			fmt.Print(plane.LogTails())
		}

		plane.Close()
	})

	token, err := plane.Deploy(t.Context(), "../../deploy/kubernetes/base")
	require.NoError(t, err)

	var files []string

	tokens := map[string]string{"antler": token}

	for _, node := range kubeletNodes {
		tokens[node] = controlplane.NodeToken(node)
	}

	for name, token := range tokens {
		content, err := plane.Kubeconfig(name, token, image.HostAddress())
		require.NoError(t, err)

		path := filepath.Join(dir, "files", name+".kubeconfig")
		require.NoError(t, os.WriteFile(path, content, 0o600))

		files = append(files, path)
	}

	if image.Native() {
		return plane, files
	}

	kubelet := os.Getenv("ANTLER_KUBELET")
	require.NotEmpty(t, kubelet, "ANTLER_KUBELET is not set: run `make test-kubernetes`")

	images := filepath.Join(dir, "files/images.tar")
	require.NoError(t, writeImages(images, agent))

	return plane, append(files, images, filepath.Join(kubelet, "kubelet"), "testdata/containerd.toml", "testdata/kubelet.yaml",
		"testdata/cni", "testdata/kubelet-containerd.service", "testdata/kubelet@.service")
}

// ensureKubelets starts kubelet on kubeletNodes if necessary, and waits until they accept pods with Antler volumes.
func (k *testCase) ensureKubelets() {
	k.Helper()

	var started errgroup.Group

	for i, name := range kubeletNodes {
		started.Go(func() error { return k.startKubelet(k.cluster.Machine(name), i+2) })
	}

	k.must(started.Wait())

	for _, name := range kubeletNodes {
		k.await("node "+name+" accepts pods with volumes", func() error { return k.checkNodeReady(name) })
	}
}

// startKubelet starts kubelet and its containerd, unless kubelet is already running.
func (k *testCase) startKubelet(m *lab.Machine, index int) error {
	if _, err := m.Console().Run(k.ctx, "systemctl is-active -q kubelet@"+m.Name); err == nil {
		return nil
	}

	for _, command := range []string{
		fmt.Sprintf("mkdir -p /run/kubernetes/cni/bin /run/systemd/system && echo NODE_IP=10.77.0.1%d > /run/kubernetes/node.env", index),
		fmt.Sprintf("cd /run/kubernetes/cni/bin && cp %s/cni/plugin.sh none && chmod 0755 none && cp none loopback", lab.ProgramDir),
		fmt.Sprintf("cp %s/*.service /run/systemd/system/ && systemctl daemon-reload && systemctl start kubelet-containerd", lab.ProgramDir),
		fmt.Sprintf("ctr -a /run/kubernetes/containerd.sock -n k8s.io images import %s/images.tar > /run/kubernetes/import.log 2>&1 || { cat /run/kubernetes/import.log; false; }", lab.ProgramDir),
		"systemctl start kubelet@" + m.Name,
	} {
		if _, err := m.Console().Run(k.ctx, command); err != nil {
			return fmt.Errorf("start kubelet on %s: %w", m.Name, err)
		}
	}

	k.cluster.Logf("%s: started kubelet", m.Name)

	return nil
}

func (k *testCase) checkNodeReady(name string) error {
	node, err := k.plane.Admin.CoreV1().Nodes().Get(k.ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}

	for _, c := range node.Status.Conditions {
		if c.Type == corev1.NodeReady && c.Status != corev1.ConditionTrue {
			return fmt.Errorf("the node is not ready: %s", c.Message)
		}
	}

	if len(node.Spec.Taints) > 0 {
		return fmt.Errorf("the node is tainted: %v", node.Spec.Taints)
	}

	csi, err := k.plane.Admin.StorageV1().CSINodes().Get(k.ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}

	for _, driver := range csi.Spec.Drivers {
		if driver.Name == csidriver.DriverName && node.Labels[csidriver.TopologyKey] != "" {
			return nil
		}
	}

	return fmt.Errorf("the driver is not registered with kubelet: drivers %v, labels %v", csi.Spec.Drivers, node.Labels)
}

// awaitTimeout limits one wait on emulated machines. It aborts a case that hangs, and is not a performance target.
const awaitTimeout = 4 * time.Minute

// await polls check until it returns no error.
func (k *testCase) await(what string, check func() error) {
	k.Helper()

	ctx, cancel := context.WithTimeout(k.ctx, awaitTimeout)
	defer cancel()

	k.must(controlplane.Await(ctx, what, check))
}
