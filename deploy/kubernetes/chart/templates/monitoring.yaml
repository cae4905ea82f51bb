{{- if .Values.monitoring.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: antler
  namespace: {{ .Values.monitoring.namespace }}
  {{- with .Values.monitoring.labels }}
  labels:
    {{- range $key, $value := . }}
    {{ $key }}: {{ printf "%q" $value }}
    {{- end }}
  {{- end }}
spec:
  groups:
    - name: antler
      rules:
        # Every node reports its view of the whole cluster. A partitioned node has the least
        # information, so the rules use the best value.
        - alert: AntlerNotServing
          expr: max(antler_served) == 0
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: No MooseFS master is active
            description: Clients are blocked. Run `antlerctl status` to see what the cluster is waiting for.
            runbook: docs/runbooks/no-quorum.md
        - alert: AntlerUnobserved
          expr: absent(antler_served)
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: No Antler node is reporting metrics
            description: All nodes are down, or Prometheus cannot scrape port 9442 with its certificate.
            runbook: docs/runbooks/README.md#alerts
        - alert: AntlerChunksMissing
          expr: max(antler_chunks_missing) > 0
          for: 15m
          labels:
            severity: critical
          annotations:
            summary: Some files are unreadable
            description: Chunks have no copy on any connected chunkserver. Run `antlerctl status` to see whether a chunkserver or disk is missing.
            runbook: docs/runbooks/README.md#alerts
        - alert: AntlerChunksEndangered
          expr: max(antler_chunks_endangered) > 0
          for: 30m
          labels:
            severity: warning
          annotations:
            summary: Chunks have only one copy left
            description: One more disk failure can lose data. Bring back any stopped chunkservers.
            runbook: docs/runbooks/README.md#alerts
        - alert: AntlerNodeDown
          expr: max by (node) (antler_node_alive) == 0
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: A node is unreachable
            description: Check the node's power and network. `antlerctl status` shows the last contact.
            runbook: docs/runbooks/README.md#alerts
        - alert: AntlerReplicaBehind
          expr: max by (node) (antler_replica_up_to_date) == 0
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: A metadata replica is out of date
            description: Failover is impossible until the replica has resynced. Run `antlerctl status` for the cause.
            runbook: docs/runbooks/README.md#alerts
        - alert: AntlerSpaceLow
          expr: min(antler_space_free_bytes / (antler_space_total_bytes > 0)) < 0.1
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: Less than 10% of the space is free
            description: Delete data, or add a chunkserver.
            runbook: docs/runbooks/README.md#alerts
        - alert: AntlerMasterMoves
          expr: max(changes(antler_epoch[1h])) > 3
          labels:
            severity: warning
          annotations:
            summary: The master failed over or restarted more than three times in an hour
            description: Clients wait for several seconds each time. Run `antlerctl events` for the cause.
            runbook: docs/runbooks/README.md#alerts
        - alert: AntlerCertificateEnds
          expr: antler_certificate_end_seconds - time() < 14 * 86400
          labels:
            severity: warning
          annotations:
            summary: A node certificate expires within two weeks
            description: A node with an expired certificate cannot join the cluster. Renew it with `antlerctl gen config` and `antlerctl node configure`.
            runbook: docs/runbooks/README.md#alerts
        - alert: AntlerNotProvisioning
          expr: max(antler_provisioner_working) == 0
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: Claims are not being provisioned
            description: Run `antlerctl status` on the active node to check its kubeconfig.
            runbook: docs/runbooks/README.md#alerts
        - alert: AntlerProblem
          expr: max(antler_problems) > 0
          for: 1h
          labels:
            severity: info
          annotations:
            summary: Antler has reported a problem for an hour
            description: Run `antlerctl status` for the problem and the next step.
            runbook: docs/runbooks/README.md#alerts
{{- if .Values.monitoring.nodes }}
---
# Antler runs no pods, so the targets are the node addresses from the cluster file.
# The secret holds a certificate with the reader role.
apiVersion: monitoring.coreos.com/v1alpha1
kind: ScrapeConfig
metadata:
  name: antler
  namespace: {{ .Values.monitoring.namespace }}
  {{- with .Values.monitoring.labels }}
  labels:
    {{- range $key, $value := . }}
    {{ $key }}: {{ printf "%q" $value }}
    {{- end }}
  {{- end }}
spec:
  scheme: HTTPS
  tlsConfig:
    ca:
      secret:
        name: {{ .Values.monitoring.secret }}
        key: ca.crt
    cert:
      secret:
        name: {{ .Values.monitoring.secret }}
        key: tls.crt
    keySecret:
      name: {{ .Values.monitoring.secret }}
      key: tls.key
  staticConfigs:
    - targets:
        {{- range .Values.monitoring.nodes }}
        - "{{ . }}:9442"
        {{- end }}
{{- end }}
{{- end }}
