//go:build vm

// Package kubernetes tests antlerd's Kubernetes integration on a cluster of either lab with a real MooseFS. Some
// cases call the CSI driver directly, as kubelet does. The others use a real Kubernetes, with the control plane on the
// test host and kubelets on emulated nodes.
package kubernetes

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/controlplane"
	"antler/qemu-tests/lab/history"
)

const (
	root = "../../build/"
	// timeout aborts a case that hangs, and suiteTimeout the whole suite. Neither is a performance target. A storm of
	// 500 claims takes 15 minutes.
	timeout      = 25 * time.Minute
	suiteTimeout = 85 * time.Minute
	// maxVolumes is the per-node volume limit. It is small, so that csi-sanity reaches it quickly.
	maxVolumes = 5
	// memoryMiB is the memory of a machine that runs kubelet and pods.
	memoryMiB = 2048
)

// TestKubernetes boots one cluster, which each case must leave healthy. KUBERNETES= selects cases by name. The names of
// the cases that need kubelet start with "Pod".
func TestKubernetes(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), suiteTimeout)
	defer cancel()

	report := &lab.Report{Name: "kubernetes"}
	if lab.Native() {
		report.Name += "-native"
	}

	t.Cleanup(func() { require.NoError(t, report.Write(root+"reports", os.Stdout)) })

	s, ran := boot(ctx, t), 0

	for _, c := range []struct {
		name, promise string
		run           func(*testCase)
	}{
		{"Sanity", "the driver passes csi-sanity on a real MooseFS", (*testCase).sanity},
		{"Lifecycle", "quota, expansion, snapshot, restore, clone, modification, exclusive attachment, delete and undelete work on published volumes", (*testCase).lifecycle},
		{"SnapshotsAtOnce", "a group snapshot of two volumes is crash-consistent under a program that writes to them in order", (*testCase).groupSnapshots},
		{"AntlerdRestarted", "a pod's mounts and open files survive a restart of antlerd", (*testCase).antlerdRestarted},
		{"MountPerVolume", "a per-volume mount shows its quota in df, survives a restart of antlerd, and leaves no mount or container; the directory under the node-wide mount is not writable; memory per mount is measured", (*testCase).mountPerVolume},
		{"Adopt", "an existing directory is adopted as a volume with all its content, and a pod reads it", (*testCase).adopt},
		{"PowerCut", "a power cut of the active node loses no acknowledged write of a pod and causes no I/O error", (*testCase).powerCut},
		{"Provisioning", "provisioning latency is measured, sequentially and concurrently, and each volume is created once", (*testCase).provisioning},
		{"Claims", "claims are provisioned, bound, expanded and cloned, and their volumes are archived or retained", (*testCase).claims},
		{"ClaimSnapshot", "a VolumeSnapshot survives a power cut of the active node, and is then restored and deleted", (*testCase).claimSnapshot},
		{"ClaimStorm", "the active node loses power during a storm of claims, and every claim is bound to exactly one volume", (*testCase).claimStorm},
		{"PodPowerCut", "a power cut of the active node loses no acknowledged write of a pod and causes no I/O error", (*testCase).podPowerCut},
		{"PodAntlerdRestarted", "a writing pod survives a restart and a kill of antlerd", (*testCase).podAntlerdRestarted},
		{"PodMoves", "a pod on a second node reads the first pod's data, but only after the first pod is deleted", (*testCase).podMoves},
		{"PodOwnMount", "a volume with a per-volume mount moves between nodes, shows its quota in df, and is deleted with its claim", (*testCase).podOwnMount},
		{"PodsShare", "two nodes write to one volume concurrently and see each other's files", (*testCase).podsShare},
		{"PodGroup", "a non-root pod writes with its fsGroup, and reads files that root wrote earlier", (*testCase).podGroup},
		{"PodQuota", "a pod gets EDQUOT on a full volume, and continues after its claim is expanded", (*testCase).podQuota},
		{"PodSnapshot", "a VolumeSnapshot of a volume in use is taken, restored and deleted", (*testCase).podSnapshot},
		{"PodDeadNode", "a StatefulSet's pod moves from a dead node to another node, which reads the acknowledged data", (*testCase).podDeadNode},
		{"PodUndelete", "the volume of a deleted claim is undeleted with its data; a plain directory is used in place", (*testCase).podUndelete},
	} {
		t.Run(c.name, func(t *testing.T) {
			if lab.Native() && strings.HasPrefix(c.name, "Pod") {
				t.Skip("needs LAB=qemu: kubelet sets kernel parameters that a native node shares with the host")
			}

			ran++

			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()

			k := &testCase{T: t, ctx: ctx, suite: s, result: lab.Case{Name: c.name, Promise: c.promise, Figures: map[string]any{}}}

			// Record the result in a cleanup, because run does not return after FailNow.
			t.Cleanup(func() {
				k.result.Passed = !t.Failed()
				report.Add(k.result)
				s.cluster.Logf("%s passed: %v %v %q", c.name, k.result.Passed, k.result.Figures, k.result.Failures)

				// Write the report after each case, in case the run is interrupted.
				if err := report.Write(root+"reports", io.Discard); err != nil {
					t.Error(err)
				}

				if t.Failed() {
					fmt.Print(s.cluster.ConsoleTails())
					s.deleteLeftovers(t)
				}
			})

			s.cluster.Logf("--- %s: %s", c.name, c.promise)
			k.begin()
			c.run(k)
			k.must(s.awaitRecovered(ctx))
		})
	}

	require.NotZero(t, ran, "no case of this lab matches KUBERNETES=")
}

// suite is the state that all cases share.
type suite struct {
	cluster *lab.Cluster
	plane   *controlplane.ControlPlane
	// snapshotsEnabled is set once the control plane knows VolumeSnapshots.
	snapshotsEnabled bool
}

// awaitRecovered waits until the cluster is healthy. The native suite does not wait for a second copy of the chunks that
// were written during a fault: MooseFS takes five minutes at any speed, and no later case reads them.
func (s *suite) awaitRecovered(ctx context.Context) error {
	if lab.Native() {
		return s.cluster.AwaitSettled(ctx)
	}

	return s.cluster.AwaitCopies(ctx)
}

func boot(ctx context.Context, t *testing.T) *suite {
	t.Helper()

	image, err := lab.SelectedImage(root)
	require.NoError(t, err)

	sanity := root + "lab/csi-sanity"
	if image.Native() {
		sanity = root + "native/bin/csi-sanity"
	}

	var cluster *lab.Cluster

	plane, files := startControlPlane(t, image, root+"lab/agent", func(ctx context.Context, node string, port int) (net.Conn, error) {
		if !slices.Contains(kubeletNodes, node) {
			return nil, fmt.Errorf("node %s has no kubelet", node)
		}

		return new(net.Dialer).DialContext(ctx, "tcp", fmt.Sprintf("127.0.0.1:%d", cluster.Machine(node).Forwarded[port]))
	})

	cluster, err = lab.New(ctx, lab.Options{
		Dir: root + "lab/kubernetes", Image: image, Agent: root + "lab/agent", Programs: append(files, sanity),
		Kubernetes: config.Kubernetes{Enabled: true, MaxVolumes: maxVolumes, Kubeconfig: kubeconfigPath, DeadNode: deadNodePolicy()},
		HostPorts:  []int{plane.Port()}, Forwards: []int{kubeletPort}, MemoryMiB: memoryMiB,
		Seed: uint64(time.Now().UnixNano()), Progress: os.Stdout,
	})
	require.NoError(t, err)
	t.Cleanup(cluster.Close)

	started := time.Now()

	err = cluster.PowerOn(ctx, cluster.Machines...)
	if err == nil {
		_, err = cluster.AwaitServing(ctx, "")
	}

	for _, m := range cluster.MetadataNodes() {
		if err == nil {
			err = setKubeconfig(ctx, cluster, m.Name, filepath.Join(plane.Dir, "files", "antler.kubeconfig"))
		}
	}

	if err == nil {
		err = cluster.AwaitCopies(ctx)
	}

	if profile := os.Getenv("PROFILE"); err == nil && profile != "" {
		_, err = cluster.CLI(root+"bin/antlerctl").Run(ctx, "timing", "set", profile)
	}

	if err != nil {
		fmt.Print(cluster.ConsoleTails())
	}

	require.NoError(t, err)
	cluster.Logf("booted in %.0f s", time.Since(started).Seconds())

	return &suite{cluster: cluster, plane: plane}
}

// setKubeconfig does the same as "antlerctl kubeconfig set".
func setKubeconfig(ctx context.Context, cluster *lab.Cluster, node, path string) error {
	raw, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	conn, err := cluster.Dial(cluster.Machine(node))
	if err != nil {
		return err
	}
	defer conn.Close()

	reply, err := antlerv1.NewNodeServiceClient(conn).SetKubeconfig(ctx, &antlerv1.SetKubeconfigRequest{Kubeconfig: raw})
	if err == nil && reply.GetPath() != kubeconfigPath {
		err = fmt.Errorf("%s stored its kubeconfig at the unexpected path %s", node, reply.GetPath())
	}

	return err
}

// testCase is the state of one running case.
type testCase struct {
	*testing.T
	*suite

	ctx    context.Context
	active *lab.Machine
	// podNode is the machine that runs the pods. It is not the active node when a case begins.
	podNode *lab.Machine
	result  lab.Case
	// marks are the console offsets at the start of the case.
	marks map[string]int
}

func (k *testCase) begin() {
	serving, err := k.cluster.AwaitServing(k.ctx, "")
	k.must(err)

	// With the raft engine, any node can have become active.
	if k.podNode = k.cluster.Machine("n3"); serving == k.podNode {
		k.must(k.cluster.Switchover(k.ctx, serving, "n1"))

		serving, err = k.cluster.AwaitServing(k.ctx, k.podNode.Name)
		k.must(err)
		k.must(k.awaitRecovered(k.ctx))
	}

	k.active, k.marks = serving, k.cluster.Marks()
}

func (k *testCase) must(err error) {
	k.Helper()

	if err != nil {
		k.fail("%v", err)
		k.FailNow()
	}
}

// fail marks the test as failed and adds the reason to the report.
func (k *testCase) fail(format string, args ...any) {
	k.Helper()

	k.result.Failures = append(k.result.Failures, fmt.Sprintf(format, args...))
	k.Errorf(format, args...)
}

// run runs a command on the console of podNode and returns its output.
func (k *testCase) run(format string, args ...any) string {
	k.Helper()

	output, err := k.podNode.Console().Run(k.ctx, fmt.Sprintf(format, args...))
	k.must(err)

	return output
}

// startWorkload starts a pod's workload below dir. If the test fails, the workload is killed, because the next case
// needs the machine.
func (k *testCase) startWorkload(dir string) *lab.Workload {
	k.Helper()

	workload, err := k.podNode.StartWorkload(k.ctx, dir+"/files", k.cluster.Seed, lab.LightLoad())
	k.must(err)
	k.Cleanup(func() {
		if k.Failed() {
			workload.Kill()
		}
	})
	k.must(workload.AwaitAcknowledged(k.ctx, time.Time{}, 50))

	return workload
}

// checkWorkload compares the workload's acknowledged operations with the files that exist. An operation that was in
// flight may fail with one of MooseFS's own errors during a fault, or when a master exited for another reason: an
// emulated machine that is starved of CPU loses its lease. An I/O error is never allowed.
func (k *testCase) checkWorkload(workload *lab.Workload, faults ...history.Window) {
	k.Helper()

	// Drop the page cache, so that the reads come from MooseFS. A native node shares it with the host.
	if lab.Native() {
		k.run("find %s/pods/*/volume -type f | xargs -I FILE /usr/bin/dd if=FILE iflag=nocache count=0 status=none", config.DefaultKubeletDir)
	} else {
		k.run("sync; echo 3 > /proc/sys/vm/drop_caches")
	}

	result, err := workload.Check(k.ctx, k.podNode, append(faults, k.cluster.MasterExits(k.marks)...)...)
	k.must(err)

	k.result.Figures["acknowledged"] = result.Acknowledged
	k.result.Figures["errors"] = result.Errors
	k.result.Figures["interrupted"] = result.Interrupted
	k.result.Figures["lost"] = len(result.Lost) + len(result.Altered) + len(result.Undone)

	if result.Errors > 0 {
		k.fail("the pod got %d errors", result.Errors)
	}

	for _, op := range append(result.Repeated, result.Unexpected...) {
		k.fail("the pod got the unexpected error %q for its %s of %s, which was in flight during the fault", op.Err, op.Kind, op.Path)
	}

	if !result.OK() {
		k.fail("lost %v, altered %v, undone %v", result.Lost, result.Altered, result.Undone)
	}
}
