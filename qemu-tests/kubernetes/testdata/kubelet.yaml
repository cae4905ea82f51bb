apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/kubernetes/containerd.sock
# The API server calls kubelet to run commands in pods.
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
# Reserve no memory for pods, because the node has little.
cgroupsPerQOS: false
enforceNodeAllocatable: []
evictionHard: {memory.available: 16Mi, nodefs.available: 2%, imagefs.available: 2%, nodefs.inodesFree: 1%}
failSwapOn: false
makeIPTablesUtilChains: false
resolvConf: ""
# /usr is read-only.
volumePluginDir: /var/lib/kubelet/volume-plugins
