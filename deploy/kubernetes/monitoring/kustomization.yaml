# For clusters with the Prometheus Operator. Adapt both files first: see
# docs/operate/monitoring.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - prometheusrule.yaml
  - scrapeconfig.yaml
