package health_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/resources"
	"antler/services/health"
	"antler/services/health/healthtest"
)

func etcdMember() *resources.K3sStatusSpec {
	return &resources.K3sStatusSpec{Role: config.K3sServer, Version: "v1.34.1+k3s1", Datastore: resources.K3sDatastoreEtcd, Joined: true}
}

// k3sStatus returns n1's merged status of three servers. Only the nodes with a spec respond, and nil means no k3s.
func k3sStatus(specs ...*resources.K3sStatusSpec) *antlerv1.ClusterStatus {
	var statuses []*antlerv1.ClusterStatus

	for i, spec := range specs {
		view := healthtest.View()
		view.Self, view.K3s, view.Cluster.K3sServers = fmt.Sprintf("n%d", i+1), spec, []string{"n1", "n2", "n3"}
		statuses = append(statuses, view.Status())
	}

	return health.Merge(statuses[0], statuses[1:])
}

func TestK3sProblems(t *testing.T) {
	const day = 24 * time.Hour

	now := healthtest.View().Now

	for _, tc := range []struct {
		spec resources.K3sStatusSpec
		want []string
	}{
		{resources.K3sStatusSpec{CertificateExpiry: now.Add(31 * day), KubeconfigExpiry: now.Add(31 * day)}, nil},
		{resources.K3sStatusSpec{Unready: "kubelet: HTTP status 500"}, []string{"K3S_NOT_READY"}},
		{resources.K3sStatusSpec{CertificateExpiry: now.Add(29 * day)}, []string{"K3S_CERTIFICATE_EXPIRING"}},
		{resources.K3sStatusSpec{KubeconfigExpiry: now.Add(-day)}, []string{"KUBECONFIG_EXPIRING"}},
	} {
		var got []string
		for _, problem := range k3sStatus(etcdMember(), &tc.spec, etcdMember()).GetProblems() {
			got = append(got, problem.GetReason())
		}

		require.Equal(t, tc.want, got)
	}
}

func TestEtcdServersRestartInTurn(t *testing.T) {
	unready := etcdMember()
	unready.Unready = "API server: failed checks: etcd"
	wiped := &resources.K3sStatusSpec{Role: config.K3sServer, Version: "v1.34.1+k3s1", Datastore: resources.K3sDatastoreNone, Unready: "joining"}
	notInstalled := &resources.K3sStatusSpec{Role: config.K3sServer, Datastore: resources.K3sDatastoreNone, Error: "no k3s"}
	agent := &resources.K3sStatusSpec{Role: config.K3sAgent, Datastore: resources.K3sDatastoreNone, Unready: "kubelet"}

	for _, n3 := range []*resources.K3sStatusSpec{unready, wiped} {
		status := k3sStatus(etcdMember(), etcdMember(), n3)
		require.Contains(t, health.RestartBlocker(status, "n2"), "k3s server on n3 is not ready")
		require.Empty(t, health.RestartBlocker(status, "n3"), "the broken server can be repaired")
	}

	require.Contains(t, health.RestartBlocker(k3sStatus(etcdMember(), etcdMember()), "n2"), "k3s server on n3", "n3 does not respond")

	for _, n3 := range []*resources.K3sStatusSpec{etcdMember(), notInstalled, agent, nil} {
		require.Empty(t, health.RestartBlocker(k3sStatus(etcdMember(), etcdMember(), n3), "n2"))
	}
}

func TestEtcdServersWithoutStorageStopInTurn(t *testing.T) {
	status := k3sStatus(etcdMember(), etcdMember(), etcdMember())
	n2, n3 := status.GetNodes()[1], status.GetNodes()[2]
	n3.Roles, n3.Replica, n3.Leaving = []string{string(config.RoleClient)}, nil, true

	require.Empty(t, health.StopBlocker(status, "n3"))

	n2.Leaving = true

	require.Contains(t, health.StopBlocker(status, "n3"), "etcd needs n3")
}

func TestK3sVersionSkew(t *testing.T) {
	for _, tc := range []struct {
		role               config.K3sRole
		server, next, want string
	}{
		{config.K3sServer, "v1.34.1+k3s1", "v1.35.0-rc1+k3s1", ""},
		{config.K3sServer, "v1.34.1+k3s1", "v1.34.0+k3s1", ""},
		{config.K3sServer, "v1.34.1+k3s1", "v1.33.9+k3s1", "cannot be downgraded"},
		{config.K3sServer, "v1.34.1+k3s1", "v1.36.0+k3s1", "cannot skip a minor version"},
		{config.K3sServer, "v1.33.1+k3s1", "v1.35.0+k3s1", "too new for the server on n2"},
		{config.K3sAgent, "v1.34.1+k3s1", "v1.35.0+k3s1", "too new for the server on n2"},
		{config.K3sAgent, "v1.35.0+k3s1", "v1.35.2+k3s1", ""},
	} {
		own, server := etcdMember(), etcdMember()
		own.Role, server.Version = tc.role, tc.server

		cause, _ := health.K3sVersionBlocker(k3sStatus(own, server, nil), "n1", tc.next)
		require.Equal(t, tc.want == "", cause == "", "%+v: %s", tc, cause)
		require.Contains(t, cause, tc.want)

		own.Joined = false
		cause, _ = health.K3sVersionBlocker(k3sStatus(own, server, nil), "n1", tc.next)
		require.Empty(t, cause, "a k3s that never ran has no state to protect")
	}
}
