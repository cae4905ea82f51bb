{{- range .Values.storageClasses }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ .name }}
  {{- if or .default (index . "defaultTrashTime") }}
  annotations:
    {{- if .default }}
    storageclass.kubernetes.io/is-default-class: "true"
    {{- end }}
    {{- with index . "defaultTrashTime" }}
    moosefs.csi.antler/default-trash-time: {{ printf "%q" . }}
    {{- end }}
  {{- end }}
provisioner: moosefs.csi.antler
reclaimPolicy: {{ .reclaimPolicy }}
volumeBindingMode: Immediate
allowVolumeExpansion: true
{{- with index . "mountOptions" }}
mountOptions:
  {{- range . }}
  - {{ printf "%q" . }}
  {{- end }}
{{- end }}
parameters:
  {{- range $key, $value := .parameters }}
  {{ $key }}: {{ printf "%q" $value }}
  {{- end }}
{{- end }}
