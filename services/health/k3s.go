package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/reasons"
	"antler/api/resources"
)

// k3sExpiryWarning is how long before its expiry a certificate is a problem. k3s renews a certificate only when it
// starts, and only within the last 90 or 120 days, depending on its version.
const k3sExpiryWarning = 30 * 24 * time.Hour

// k3sStatus returns what this node knows about k3s on a node. Merge adds what the other nodes report; until then, an
// etcd server counts as not ready.
func (v View) k3sStatus(node string) *antlerv1.K3S {
	if node != v.Self && slices.Contains(v.Cluster.K3sServers, node) {
		return &antlerv1.K3S{Role: string(config.K3sServer), Error: "the node does not report its state"}
	}

	if node != v.Self || v.K3s == nil {
		return nil
	}

	cause := cmp.Or(v.K3s.Error, v.K3s.Unready)
	if cause == "" && v.K3s.Datastore == "" {
		cause = "it has not been checked yet"
	}

	return &antlerv1.K3S{
		Role: string(v.K3s.Role), Version: v.K3s.Version, Ready: cause == "", Error: cause,
		Datastore: v.K3s.Datastore, Joined: v.K3s.Joined,
	}
}

// k3sProblems adds the problems of an installed k3s. They are warnings, because storage is not affected.
func (v View) k3sProblems(list *problemList) {
	if v.K3s == nil || v.K3s.Error != "" {
		return
	}

	if v.K3s.Unready != "" {
		list.addWarning(reasons.K3sNotReady, v.Self, fmt.Sprintf("k3s on %s is not ready: %s", v.Self, v.K3s.Unready),
			"wait if the node has just booted; otherwise see `antlerctl logs system -n "+v.Self+"`")
	}

	if when := v.expiring(v.K3s.CertificateExpiry); when != "" {
		list.addWarning(reasons.K3sCertificateExpiring, v.Self, fmt.Sprintf("a certificate of k3s on %s %s", v.Self, when),
			"reboot or upgrade "+v.Self+"; k3s renews its certificates when it starts")
	}

	if when := v.expiring(v.K3s.KubeconfigExpiry); when != "" {
		list.addWarning(reasons.KubeconfigExpiring, v.Self, fmt.Sprintf("the certificate in the provisioner's kubeconfig on %s %s", v.Self, when),
			"reboot the k3s server, then run `antlerctl kubeconfig get` and `antlerctl kubeconfig set`")
	}
}

// expiring describes an expiry that is near or past, and returns "" for any other.
func (v View) expiring(expiry time.Time) string {
	switch {
	case expiry.IsZero() || expiry.Sub(v.Now) > k3sExpiryWarning:
		return ""
	case expiry.Before(v.Now):
		return "expired on " + expiry.UTC().Format(time.DateOnly)
	default:
		return "expires on " + expiry.UTC().Format(time.DateOnly)
	}
}

// K3sOf returns the state of k3s on a node, or nil if the node reports none.
func K3sOf(status *antlerv1.ClusterStatus, name string) *antlerv1.K3S {
	for _, node := range status.GetNodes() {
		if node.GetName() == name {
			return node.GetK3S()
		}
	}

	return nil
}

// K3sProblem returns why k3s keeps a trial boot from being committed, or "". A k3s that has never worked on the node
// does not, because a rollback would not help.
func K3sProblem(status *antlerv1.ClusterStatus, name string) string {
	k3s := K3sOf(status, name)
	if !k3s.GetJoined() || k3s.GetVersion() == "" || k3s.GetReady() {
		return ""
	}

	return fmt.Sprintf("k3s on %s is not ready: %s", name, k3s.GetError())
}

// etcdBlocker returns why k3s's etcd cannot tolerate a restart of the node, or "". A member that is not ready may
// restart at any time, so that it can be repaired.
func etcdBlocker(status *antlerv1.ClusterStatus, name string) string {
	if own := K3sOf(status, name); !own.GetReady() || own.GetDatastore() != resources.K3sDatastoreEtcd {
		return ""
	}

	for _, node := range status.GetNodes() {
		k3s := node.GetK3S()
		// A server without data counts too, because etcd may still list it from before a card change. One whose image
		// has no k3s does not, because waiting would not help.
		notInstalled := k3s.GetVersion() == "" && k3s.GetDatastore() == resources.K3sDatastoreNone

		if k3s.GetRole() == string(config.K3sServer) && !k3s.GetReady() && !notInstalled {
			return fmt.Sprintf("the k3s server on %s is not ready, so etcd needs %s", node.GetName(), name)
		}

		if stops := checkStays(node, name); stops != "" && k3s.GetRole() == string(config.K3sServer) {
			return stops + ", so etcd needs " + name
		}
	}

	return ""
}

// K3sVersionBlocker returns why the node must not change to the k3s version next, and the remedy. Both are "" if it
// may. Kubernetes supports neither skipping a minor version, nor returning to an earlier one, nor a kubelet that is
// newer than an API server (https://kubernetes.io/releases/version-skew-policy/).
func K3sVersionBlocker(status *antlerv1.ClusterStatus, name, next string) (cause, advice string) {
	own := K3sOf(status, name)
	from, fromKnown := minorVersion(own.GetVersion())
	to, toKnown := minorVersion(next)

	switch {
	case !own.GetJoined() || !fromKnown || !toKnown || from == to:
		return "", ""
	case to < from:
		return fmt.Sprintf("k3s cannot be downgraded from %s to %s", own.GetVersion(), next), fmt.Sprintf("build the image with k3s v1.%d", from)
	case to > from+1:
		return fmt.Sprintf("k3s cannot skip a minor version, from %s to %s", own.GetVersion(), next),
			fmt.Sprintf("upgrade all nodes to an image with k3s v1.%d first", from+1)
	}

	// Servers may differ by one minor version.
	oldest := from
	if own.GetRole() == string(config.K3sAgent) {
		oldest = to
	}

	for _, node := range status.GetNodes() {
		k3s := node.GetK3S()
		if minor, known := minorVersion(k3s.GetVersion()); known && k3s.GetRole() == string(config.K3sServer) && minor < oldest {
			return fmt.Sprintf("k3s %s is too new for the server on %s, which runs %s", next, node.GetName(), k3s.GetVersion()),
				"upgrade the k3s servers first"
		}
	}

	return "", ""
}

// minorVersion returns the minor number of a version such as v1.34.1+k3s1.
func minorVersion(version string) (minor int, known bool) {
	_, err := fmt.Sscanf(version, "v1.%d.", &minor)

	return minor, err == nil
}
