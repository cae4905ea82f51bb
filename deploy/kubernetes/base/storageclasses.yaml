# A deleted claim's volume is archived, and can be restored for a
# week (`antlerctl volume undelete`).
# Deleted files bypass the trash, which suits databases. That is an annotation because parameters are immutable.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: moosefs
  annotations:
    moosefs.csi.antler/default-trash-time: 0s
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
  annotations:
    moosefs.csi.antler/default-trash-time: 0s
provisioner: moosefs.csi.antler
reclaimPolicy: Retain
volumeBindingMode: Immediate
allowVolumeExpansion: true
parameters:
  archiveTime: 7d
---
# Like moosefs, with the trash time as a parameter.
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
---
# For files that people delete: they can be restored for a day (`antlerctl volume trash`), outside the quota.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: moosefs-trash
provisioner: moosefs.csi.antler
reclaimPolicy: Delete
volumeBindingMode: Immediate
allowVolumeExpansion: true
parameters:
  archiveTime: 7d
  trashTime: 1d
