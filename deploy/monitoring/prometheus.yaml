# Prometheus for a mesh on machines. See docs/operate/monitoring.md.
# Keep the names of the jobs: the alerts and dashboards select by them.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yaml

scrape_configs:
  # List each replica, not a load balancer. For another zone or the global control plane, copy the job and change its `job_name`.
  - job_name: kuma-control-plane
    scheme: https
    # The CA of this control plane, and a user token of it for the role in prometheus-role.yaml.
    tls_config: {ca_file: kuma-cp.crt}
    authorization: {credentials_file: prometheus.token}
    static_configs:
      - targets: ["localhost:5682"]
        labels: {job: kuma-control-plane}

  # The proxies that a MeshMetric selects. List each replica of each zone: a proxy is still scraped only once.
  - job_name: kuma-dataplanes
    kuma_sd_configs:
      - server: https://localhost:5682
        tls_config: {ca_file: kuma-cp.crt}
        authorization: {credentials_file: prometheus.token}
    relabel_configs:
      - source_labels: [__meta_kuma_dataplane]
        target_label: dataplane
      # The default is the name of the Dataplane, which is not unique among meshes and zones.
      - source_labels: [__address__]
        target_label: instance
