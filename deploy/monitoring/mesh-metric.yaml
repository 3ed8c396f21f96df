# Makes each proxy of the mesh serve its metrics at its own address.
type: MeshMetric
mesh: default
name: prometheus
spec:
  default:
    backends:
      - type: Prometheus
        prometheus:
          port: 5670
          path: /metrics
    sidecar:
      profiles:
        # Each proxy has these for every service that it may call, even if it never does: 6,300 series with 700 services.
        exclude:
          - {type: Prefix, match: envoy_cluster_membership_}
          - {type: Prefix, match: envoy_cluster_circuit_breakers_default_remaining_}
          - {type: Prefix, match: envoy_cluster_client_ssl_socket_factory_}
