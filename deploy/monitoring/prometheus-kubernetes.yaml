# Prometheus inside a Kubernetes cluster. It must be allowed to list and watch Pods. See docs/operate/monitoring.md.
# Keep the names of the jobs: the alerts and dashboards select by them.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yaml

scrape_configs:
  # Without a token, these metrics name no mesh, service or other zone. The manual shows how to get the names.
  - job_name: kuma-control-plane
    kubernetes_sd_configs:
      - role: pod
        namespaces:
          names: [kuma-system]
    relabel_configs:
      - source_labels: [__meta_kubernetes_pod_phase, __meta_kubernetes_pod_container_port_name]
        regex: Running;diagnostics
        action: keep
      # A separate injector gets the job kuma-injector.
      - source_labels: [__meta_kubernetes_pod_label_app]
        regex: .*-injector
        replacement: kuma-injector
        target_label: job
      - source_labels: [__meta_kubernetes_pod_name]
        target_label: instance

  - job_name: kuma-dataplanes
    kubernetes_sd_configs:
      - role: pod
    relabel_configs:
      - source_labels: [__meta_kubernetes_pod_phase, __meta_kubernetes_pod_container_name]
        regex: Running;kuma-sidecar
        action: keep
      # The port of the MeshMetric, for IPv4 and for IPv6.
      - source_labels: [__meta_kubernetes_pod_ip]
        replacement: $1:5670
        target_label: __address__
      - source_labels: [__meta_kubernetes_pod_ip]
        regex: (.*:.*)
        replacement: "[$1]:5670"
        target_label: __address__
      - source_labels: [__meta_kubernetes_pod_name, __meta_kubernetes_namespace]
        separator: .
        target_label: dataplane
