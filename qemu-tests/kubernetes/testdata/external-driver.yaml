# The driver's capabilities, for Kubernetes's storage tests
# (k8s.io/kubernetes/test/e2e/storage/external).
StorageClass:
  FromExistingClassName: moosefs
VolumeAttributesClass:
  FromExistingClassName: moosefs-attributes
SnapshotClass:
  FromExistingClassName: moosefs
DriverInfo:
  Name: moosefs.csi.antler
  SupportedSizeRange:
    Min: 64Mi
  SupportedMountOption: {noatime: {}, nodev: {}}
  RequiredAccessModes: [ReadWriteOnce]
  TopologyKeys: [moosefs.csi.antler/cluster]
  Capabilities:
    persistence: true
    exec: true
    fsGroup: true
    multipods: true
    multiplePVsSameID: true
    RWX: true
    capReadOnlyMany: true
    readWriteOncePod: true
    topology: true
    volumeLimits: true
    snapshotDataSource: true
    pvcDataSource: true
    controllerExpansion: true
    onlineExpansion: true
    offlineExpansion: true
    # A volume is a directory, not a block device.
    block: false
    nodeExpansion: false
    # antlerd publishes no CSIStorageCapacity: every node can use the whole capacity.
    capacity: false
    groupSnapshot: false
  StressTestOptions: {NumPods: 2, NumRestarts: 2}
  VolumeModifyStressTestOptions: {NumPods: 2}
  VolumeSnapshotStressTestOptions: {NumPods: 2, NumSnapshots: 2}
