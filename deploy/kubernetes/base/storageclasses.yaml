# A deleted claim's volume is archived, and can be restored for a
# week (`antlerctl volume undelete`).
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: moosefs
provisioner: moosefs.csi.antler
reclaimPolicy: Delete
volumeBindingMode: Immediate
allowVolumeExpansion: true
parameters:
  archiveTime: 7d
---
# A deleted claim's volume is kept until an operator deletes it.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: moosefs-retain
provisioner: moosefs.csi.antler
reclaimPolicy: Retain
volumeBindingMode: Immediate
allowVolumeExpansion: true
parameters:
  archiveTime: 7d
