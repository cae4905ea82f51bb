# Definition of the Talos service ext-antler. extension/validate explains the constraints on it. The
# service only starts and stops antlerd as a container on the node; package talos explains why, and
# defines that container.
name: antler
container:
  entrypoint: /usr/bin/antlerd
  args: [talos, --config, /etc/antler/config.yaml]
  # Talos sets no PATH for a service.
  environment: ["PATH=/usr/sbin:/usr/bin", "LC_ALL=C"]
  mounts:
    # The containerd that Kubernetes uses. Antler has its own namespaces in it.
    - {source: /run/containerd, destination: /run/containerd, type: bind, options: [rbind, rw]}
    - {source: /run/antler, destination: /run/antler, type: bind, options: [rbind, rw]}
    # Talos creates missing mount sources.
    - {source: /var/lib/antler, destination: /var/lib/antler, type: bind, options: [rbind, ro]}
    # machined reports whether the node is shutting down or only the service is stopping.
    - {source: /system/run/machined, destination: /system/run/machined, type: bind, options: [rbind, ro]}
depends:
  # antlerd runs in this containerd, and /var is available once it is up.
  - service: cri
# Without a configuration the service exits successfully, and Talos starts it again when the first
# one arrives. With "always" it would never receive that configuration.
restart: untilSuccess
