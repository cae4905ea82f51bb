package server

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
	"antler/services/health"
)

// MetricInfo describes a metric that antlerd exports.
type MetricInfo struct {
	Name string
	// Type is "gauge" or "counter".
	Type   string
	Labels []string
	Help   string
}

// Metrics describes Antler's own metrics. The endpoint also exports the standard go_* and process_* metrics.
func Metrics() []MetricInfo {
	var infos []MetricInfo
	for _, m := range metricTable() {
		infos = append(infos, m.MetricInfo)
	}

	return infos
}

// metricInput is the state that one scrape reads.
type metricInput struct {
	health.View
	events uint64
}

// emitFunc exports one sample with its label values.
type emitFunc func(value float64, labels ...string)

// metric defines a metric and how to compute its samples.
type metric struct {
	MetricInfo
	collect func(in metricInput, emit emitFunc)
}

const (
	typeGauge   = "gauge"
	typeCounter = "counter"
)

func (m metric) desc() *prometheus.Desc { return prometheus.NewDesc(m.Name, m.Help, m.Labels, nil) }

func (m metric) valueType() prometheus.ValueType {
	if m.Type == typeCounter {
		return prometheus.CounterValue
	}

	return prometheus.GaugeValue
}

// gauge defines a gauge without labels.
func gauge[T int | int64 | uint32 | uint64 | float64](name, help string, value func(metricInput) T) metric {
	return metric{MetricInfo{name, typeGauge, nil, help}, func(in metricInput, emit emitFunc) { emit(float64(value(in))) }}
}

// flag defines a gauge without labels that is 0 or 1.
func flag(name, help string, value func(metricInput) bool) metric {
	return gauge(name, help, func(in metricInput) float64 { return boolToFloat(value(in)) })
}

// followerGauge defines a gauge with a sample for each node that keeps a follower.
func followerGauge(name, help string, value func(*antlerv1.Follower) float64) metric {
	return metric{MetricInfo{name, typeGauge, []string{"node"}, help}, func(in metricInput, emit emitFunc) {
		for _, member := range in.ReplicaNodes() {
			if follower := in.NodeStatus(member).GetFollower(); follower != nil {
				emit(value(follower), member.Name)
			}
		}
	}}
}

func upMetric() metric {
	return flag("antler_up", "1 if the node's state can be read; otherwise the scrape fails.", func(metricInput) bool { return true })
}

func metricTable() []metric {
	return []metric{
		upMetric(),
		flag("antler_serving", "1 if this node runs the active master.", func(in metricInput) bool { return in.IsActive(in.Self) }),
		flag("antler_served", "1 if any node runs the active master.", func(in metricInput) bool { return in.ActiveNode() != "" }),
		gauge("antler_epoch", "The most recently granted epoch.", func(in metricInput) uint64 { return in.Authority.Epoch }),
		flag("antler_quorum", "1 if this node can reach a Raft leader.", func(in metricInput) bool { return in.Authority.HaveQuorum }),
		flag("antler_lease_valid", "1 if this node holds a valid lease.", func(in metricInput) bool { return in.Authority.LeaseValid }),
		gauge("antler_problems", "Number of problems in this node's status.", func(in metricInput) int { return len(in.Problems()) }),
		gauge("antler_lease_duration_seconds", "The duration of a lease in the current timing profile.",
			func(in metricInput) float64 { return in.Authority.LeaseTTL.Seconds() }),
		{MetricInfo{"antler_voter_voting", typeGauge, []string{"node"}, "1 if the voter is reachable and takes part in Raft."}, collectVoters},
		{MetricInfo{"antler_node_alive", typeGauge, []string{"node"}, "1 if the node is reachable."}, collectNodes},
		{
			MetricInfo{"antler_replica_up_to_date", typeGauge, []string{"node", "disk"}, "1 if the node's replica has every acknowledged write."},
			collectReplicas,
		},
		{
			MetricInfo{"antler_replica_meta_version", typeGauge, []string{"node"}, "The metadata version that the node's replica has reached; absent with drbd replication."},
			collectReplicaVersions,
		},
		followerGauge("antler_follower_ready", "1 if the node's follower has caught up with the master; absent for a node that keeps none.",
			func(f *antlerv1.Follower) float64 {
				return boolToFloat(f.GetPhase() == string(resources.FollowerPhaseReady))
			}),
		followerGauge("antler_follower_meta_version", "The metadata version that the node's follower has reached.",
			func(f *antlerv1.Follower) float64 { return float64(f.GetMetaVersion()) }),
		followerGauge("antler_follower_lag_changes", "Number of changes that the node's follower had not applied a few seconds after they were made.",
			func(f *antlerv1.Follower) float64 { return float64(f.GetLag()) }),
		gauge("antler_space_total_bytes", "Total space of all chunkservers.", func(in metricInput) uint64 { return in.Space().TotalBytes }),
		gauge("antler_space_free_bytes", "Free space of all chunkservers.", func(in metricInput) uint64 { return in.Space().FreeBytes }),
		gauge("antler_chunkservers", "Number of connected chunkservers.", func(in metricInput) uint32 { return in.Space().Chunkservers }),
		gauge("antler_chunks_missing", "Number of chunks without a copy; 0 unless this node is active.",
			func(in metricInput) uint64 { return in.Storage.Missing }),
		gauge("antler_chunks_endangered", "Number of chunks with only one of several copies; 0 unless this node is active.",
			func(in metricInput) uint64 { return in.Storage.Endangered }),
		gauge("antler_certificate_end_seconds", "Expiry of this node's certificate, as Unix time.",
			func(in metricInput) int64 { return in.CertificateExpiry.Unix() }),
		{
			MetricInfo{"antler_events_total", typeCounter, nil, "Number of events since antlerd started."},
			func(in metricInput, emit emitFunc) { emit(float64(in.events)) },
		},
		{
			MetricInfo{"antler_provisioner_working", typeGauge, nil,
				"1 if this node provisions claims and the Kubernetes API responds; absent without a provisioner."},
			collectProvisionerWorking,
		},
		{
			MetricInfo{"antler_provisioner_operations_total", typeCounter, []string{"operation"},
				"Provisioner operations since antlerd started: provision, delete, expand, modify, or failed (and retried)."},
			collectProvisionerOperations,
		},
	}
}

func collectNodes(in metricInput, emit emitFunc) {
	for _, member := range in.Cluster.Nodes {
		emit(boolToFloat(in.Reports[member.Name].Alive), member.Name)
	}
}

func collectVoters(in metricInput, emit emitFunc) {
	for _, member := range in.Cluster.Voters() {
		emit(boolToFloat(in.Votes(member)), member.Name)
	}
}

func collectReplicaVersions(in metricInput, emit emitFunc) {
	for _, member := range in.ReplicaNodes() {
		if report := in.Reports[member.Name]; report.Alive && report.Report.Replica.MetaVersion > 0 {
			emit(float64(report.Report.Replica.MetaVersion), member.Name)
		}
	}
}

func collectReplicas(in metricInput, emit emitFunc) {
	for _, member := range in.ReplicaNodes() {
		replica := in.NodeStatus(member).Replica
		emit(boolToFloat(replica.UpToDate), member.Name, replica.Disk)
	}
}

func collectProvisionerWorking(in metricInput, emit emitFunc) {
	if p := in.Provisioner; p != nil {
		emit(boolToFloat(p.Phase == resources.ProvisionerWorking && p.Error == ""))
	}
}

func collectProvisionerOperations(in metricInput, emit emitFunc) {
	if in.Provisioner == nil {
		return
	}

	done := in.Provisioner.Done

	for operation, count := range map[string]uint64{
		"provision": done.Provisioned, "delete": done.Deleted, "expand": done.Expanded, "modify": done.Modified, "failed": done.Failed,
	} {
		emit(float64(count), operation)
	}
}

// collector reads the node's state on each scrape.
type collector struct{ observer *observer }

// Describe implements prometheus.Collector.
func (collector) Describe(out chan<- *prometheus.Desc) {
	for _, m := range metricTable() {
		out <- m.desc()
	}
}

// Collect implements prometheus.Collector.
func (c collector) Collect(out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()

	view, err := c.observer.View(ctx)
	if err != nil {
		out <- prometheus.NewInvalidMetric(upMetric().desc(), err)

		return
	}

	in := metricInput{View: view, events: c.observer.options.Events.Total()}

	for _, m := range metricTable() {
		desc := m.desc()

		m.collect(in, func(value float64, labels ...string) {
			out <- prometheus.MustNewConstMetric(desc, m.valueType(), value, labels...)
		})
	}
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}

	return 0
}
