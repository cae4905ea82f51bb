apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: moosefs.csi.antler
spec:
  # The driver records attachments itself, when a node stages a volume.
  attachRequired: false
  podInfoOnMount: false
  # kubelet applies a pod's fsGroup to the volume's files.
  fsGroupPolicy: File
  storageCapacity: false
  volumeLifecycleModes:
    - Persistent
