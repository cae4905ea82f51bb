# Antler runs no pods, so the targets are the node addresses from the cluster file.
# The secret holds a certificate with the reader role.
apiVersion: monitoring.coreos.com/v1alpha1
kind: ScrapeConfig
metadata:
  name: antler
  namespace: monitoring
spec:
  scheme: HTTPS
  tlsConfig:
    ca:
      secret:
        name: antler-metrics
        key: ca.crt
    cert:
      secret:
        name: antler-metrics
        key: tls.crt
    keySecret:
      name: antler-metrics
      key: tls.key
  staticConfigs:
    - targets:
        - "10.0.0.11:9442"
        - "10.0.0.12:9442"
        - "10.0.0.13:9442"
