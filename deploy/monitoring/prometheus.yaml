# Prometheus for a mesh on machines. See docs/operate/monitoring.md.
# Keep the names of the jobs: the alerts and dashboards select by them.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yaml

scrape_configs:
  # List each replica of each control plane, not a load balancer.
  - job_name: kuma-control-plane
    static_configs:
      - targets: ["localhost:5680"]

  # The proxies that a MeshMetric selects. List each replica of each zone: a proxy is still scraped only once.
  - job_name: kuma-dataplanes
    kuma_sd_configs:
      - server: http://localhost:5676
        # A user token of this zone, for the role in prometheus-role.yaml.
        authorization: {credentials_file: prometheus.token}
    relabel_configs:
      - source_labels: [__meta_kuma_dataplane]
        target_label: dataplane
      # The default is the name of the Dataplane, which is not unique among meshes and zones.
      - source_labels: [__address__]
        target_label: instance
