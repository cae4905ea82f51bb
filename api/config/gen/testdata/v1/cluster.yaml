name: home
floating: [10.5.0.250/24, fd00:5::250/64]
networks: [10.5.0.0/24, 10.6.0.0/16, fd00:5::/64]
storage: {copies: 3, trashTime: 7200, durability: lose-seconds-on-power-cut}
metadata:
  awaitRestore: true
  backup: {directory: /var/lib/antler/backups/hourly, every: 1h, keep: 24, volume: backups}
kubernetes:
  enabled: true
  kubeletDir: /var/lib/kubelet
  maxVolumes: 50
  kubeconfig: /var/lib/antler/kubeconfig
  deadNode: {release: true, after: 90s, taint: true}
nodes:
- name: n1
  address: 10.5.0.1
  roles: [metadata, chunkserver, metalogger, client]
  replica: {device: /dev/vdb}
  chunks: [{device: /dev/vdc}, {path: /var/lib/antler/chunks/extra}]
  network:
    mac: "52:54:00:00:00:01"
    addresses: [10.5.0.1/24, fd00:5::1/64]
    gateway: 10.5.0.254
    dns: [10.5.0.53]
    ntp: [time.example.org]
  k3s: {role: agent, server: "https://10.5.0.2:6443", token: test-k3s-token-0123456789}
  debug: {consoleShell: true}
- name: n2
  address: 10.5.0.2
  roles: [metadata, chunkserver, client]
  replica: {device: /dev/vdb}
  chunks: [{device: /dev/vdc}]
  network: {interface: eth0, dhcp: true, dns: [10.5.0.53]}
  k3s: {role: server, token: test-k3s-token-0123456789}
- name: n3
  address: 10.5.0.3
  roles: [witness, chunkserver, client]
  chunks: [{device: /dev/vdc}]
