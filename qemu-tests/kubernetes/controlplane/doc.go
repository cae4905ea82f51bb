// Package controlplane pins the Kubernetes components that the tests use: etcd, kube-apiserver,
// kube-controller-manager, kube-scheduler and snapshot-controller on the test host; kubelet in the virtual machines;
// Kubernetes's storage driver tests; and the VolumeSnapshot CRDs, which are files in external-snapshotter's module. It
// is a separate module because Kubernetes requires other versions of the dependencies that it shares with Antler.
package controlplane
