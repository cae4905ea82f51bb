// Package healthtest provides the resources of a healthy cluster for tests. The cluster has the metadata nodes n1 and n2
// and the witness n3; each of them is also a chunkserver and a client.
package healthtest

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"antler/api/config"
	"antler/api/resources"
	"antler/services/health"
)

// Now returns the fixed time of a View.
func Now() time.Time { return time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC) }

// View returns the view of n1, which has been active in epoch 5 for an hour.
func View() health.View {
	view := health.View{
		Cluster: config.Cluster{Name: "home", Floating: []netip.Prefix{netip.MustParsePrefix("10.5.0.250/24")}},
		Self:    "n1", Now: Now(), ActiveSince: Now().Add(-time.Hour),
		Authority: Authority("n1", "n1", 5),
		Reports:   map[string]resources.NodeReportSpec{},
	}

	for i, role := range []config.Role{config.RoleMetadata, config.RoleMetadata, config.RoleWitness} {
		name := []string{"n1", "n2", "n3"}[i]
		view.Cluster.Nodes = append(view.Cluster.Nodes, config.Member{
			Name: name, Address: netip.AddrFrom4([4]byte{10, 5, 0, byte(i + 1)}),
			Roles: []config.Role{role, config.RoleChunkserver, config.RoleClient},
		})
		view.Reports[name] = resources.NodeReportSpec{Alive: true, LastSeen: Now(), Report: Report(name, "n1", 5)}
	}

	Edit(&view, "n1", func(r *resources.NodeReportSpec) { r.Report.Addresses = []string{"10.5.0.250/24"} })

	return view
}

// RaftView returns the view of n1, which is active and the leader in a cluster with the raft engine and the given number
// of metadata nodes. Every other node has a follower that is ready.
func RaftView(nodes int) health.View {
	view := View()
	view.Cluster.Metadata.Replication, view.Cluster.Nodes = config.ReplicationRaft, nil
	view.Authority.Leader, view.Authority.Replicas = "n1", nil
	clear(view.Reports)

	for i := range nodes {
		name := fmt.Sprintf("n%d", i+1)
		report := Report("n2", "n1", 5)
		report.Follower = resources.FollowerStatusSpec{Phase: resources.FollowerPhaseReady, MetaVersion: 70}

		if i == 0 {
			report = Report(name, name, 5)
			report.Addresses, report.Master.Chunkservers = []string{"10.5.0.250/24"}, nodes
		}

		report.Replica.PeerDisk, report.Replica.MetaVersion = "", 70
		view.Reports[name] = resources.NodeReportSpec{Alive: true, LastSeen: Now(), Report: report}
		view.Authority.Replicas = append(view.Authority.Replicas, name)
		view.Cluster.Nodes = append(view.Cluster.Nodes, config.Member{
			Name: name, Address: netip.AddrFrom4([4]byte{10, 5, 0, byte(i + 1)}),
			Roles: []config.Role{config.RoleMetadata, config.RoleChunkserver, config.RoleClient},
		})
	}

	view.Authority.UpToDate = slices.Clone(view.Authority.Replicas)

	return view
}

// Edit changes a node's report in the view.
func Edit(view *health.View, node string, change func(*resources.NodeReportSpec)) {
	report := view.Reports[node]
	change(&report)
	view.Reports[node] = report
}

// Authority returns the authority status of the node self while holder holds the epoch.
func Authority(self, holder string, epoch uint64) resources.AuthorityStatusSpec {
	return resources.AuthorityStatusSpec{
		Phase: resources.AuthorityPhaseFormed, Formatted: true, Epoch: epoch, Holder: holder, Self: self, IsHolder: self == holder,
		LeaseValid: self == holder, Leader: "n3", HaveQuorum: true, Voting: true,
		Replicas: []string{"n1", "n2"}, UpToDate: []string{"n1", "n2"},
	}
}

// Report returns the node's report while holder is active in the epoch.
func Report(node, holder string, epoch uint64) resources.Report {
	report := resources.Report{Version: "v1", Services: map[string]string{"mfschunkserver": resources.ContainerRunning}}

	if node != "n3" {
		report.Replica = resources.ReplicaReport{
			Phase: "up", Role: "Secondary", Disk: "UpToDate", Connection: "Connected", PeerDisk: "UpToDate", SyncPercent: 100,
		}
		report.Master = resources.MasterReport{Phase: "stopped"}
	}

	if node == holder {
		report.Replica.Role = "Primary"
		report.Master = resources.MasterReport{
			Phase: "serving", Epoch: epoch, Answering: true, Version: "4.57.5", Chunkservers: 3,
			TotalSpace: 3 << 40, FreeSpace: 2 << 40, Chunks: 1234,
		}
	}

	return report
}
