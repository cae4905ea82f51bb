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
---
# Like moosefs, but deleted files are freed at once. Use it for databases and other programs that delete many files:
# MooseFS's trash does not count against a volume's quota.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: moosefs-no-trash
provisioner: moosefs.csi.antler
reclaimPolicy: Delete
volumeBindingMode: Immediate
allowVolumeExpansion: true
parameters:
  archiveTime: 7d
  trashTime: 0s
