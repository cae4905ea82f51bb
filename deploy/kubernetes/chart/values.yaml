# The namespace of the service account.
namespace: kube-system

# See docs/kubernetes/storage-classes.md for parameters and the optional mountOptions and defaultTrashTime.
storageClasses:
  - name: moosefs
    defaultTrashTime: 0s
    reclaimPolicy: Delete
    default: false
    mountOptions: []
    parameters:
      archiveTime: 7d
  - name: moosefs-retain
    defaultTrashTime: 0s
    reclaimPolicy: Retain
    default: false
    mountOptions: []
    parameters:
      archiveTime: 7d
  - name: moosefs-no-trash
    reclaimPolicy: Delete
    default: false
    mountOptions: []
    parameters:
      archiveTime: 7d
      trashTime: 0s
  # For files that people delete.
  - name: moosefs-trash
    reclaimPolicy: Delete
    default: false
    mountOptions: []
    parameters:
      archiveTime: 7d
      trashTime: 1d

# Needs the VolumeSnapshot CRDs.
snapshotClass:
  enabled: false

# Needs the Prometheus Operator's PrometheusRule and ScrapeConfig CRDs.
monitoring:
  enabled: false
  namespace: monitoring
  # Labels that your Prometheus selects, for example release: kube-prometheus-stack.
  labels: {}
  # Node addresses from the cluster file. If empty, only the rules are installed.
  nodes: []
  # Secret with a reader's ca.crt, tls.crt and tls.key. See docs/operate/monitoring.md.
  secret: antler-metrics
