# Alert rules for Prometheus, for all stores. `runbook` is the place in the manual that says what to do.
groups:
  # The control plane waits until a problem has lasted, so these need no delay of their own.
  - name: kuma-findings
    rules:
      - alert: KumaError
        expr: max by (zone, mesh, code, service, root_cause) (findings{job="kuma-control-plane", severity="error"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.code }} in {{ $labels.zone }} {{ $labels.service }}"
          runbook: docs/operate/paged.md#kumaerror

      - alert: KumaWarning
        expr: max by (zone, mesh, code, service, root_cause) (findings{job="kuma-control-plane", severity="warning"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.code }} in {{ $labels.zone }} {{ $labels.service }}"
          runbook: docs/operate/paged.md#kumawarning

      - alert: KumaRolloutReverted
        expr: |
          time() - max by (zone, mesh, rollout) (rollout_end_timestamp_seconds{job="kuma-control-plane", result="reverted"}) < 1800
        labels: {severity: warning}
        annotations:
          summary: "The rollout {{ $labels.rollout }} in {{ $labels.zone }} was reverted."
          runbook: docs/operate/paged.md#kumarolloutreverted

      - alert: KumaFindingsStale
        expr: time() - max by (zone) (findings_evaluation_timestamp_seconds{job="kuma-control-plane"}) > 300
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No replica of {{ $labels.zone }} has evaluated its findings for five minutes."
          runbook: docs/operate/paged.md#kumafindingsstale

  # KumaError pages for the same calls, so these are warnings.
  - name: kuma-calls
    rules:
      # Only a server sees that it has denied a TCP connection, or that its application has not taken one.
      - alert: KumaCallsFail
        expr: |
          sum by (zone, mesh, service, port, cause) (rate(mesh_call_errors_total{job="kuma-control-plane", cause!="client error"}[5m]))
            / ignoring (cause) group_left sum by (zone, mesh, service, port) (rate(mesh_calls_total{job="kuma-control-plane"}[5m])) > 0.05
          or sum by (zone, mesh, service, port, cause) (rate(mesh_served_call_errors_total{job="kuma-control-plane", cause=~"denied|application down"}[5m]))
            / ignoring (cause) group_left sum by (zone, mesh, service, port) (rate(mesh_served_calls_total{job="kuma-control-plane"}[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Over 5% of the calls to {{ $labels.service }}:{{ $labels.port }} in {{ $labels.zone }} fail: {{ $labels.cause }}."
          runbook: docs/operate/paged.md#kumacallsfail

      # It needs no control plane, and also covers the proxies of Kuma.
      - alert: KumaWorkloadErrors
        expr: |
          sum by (zone, mesh, kuma_workload) (
            rate(envoy_http_downstream_rq_xx{job="kuma-dataplanes", envoy_http_conn_manager_prefix=~"self_inbound_.*", envoy_response_code_class="5"}[5m])
            or rate(envoy_cluster_grpc_failure{job="kuma-dataplanes", envoy_cluster_name=~"self_inbound_.*"}[5m]))
          / sum by (zone, mesh, kuma_workload) (
            rate(envoy_http_downstream_rq_xx{job="kuma-dataplanes", envoy_http_conn_manager_prefix=~"self_inbound_.*"}[5m])) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Over 25% of the answers of {{ $labels.kuma_workload }} in {{ $labels.zone }} are errors."
          runbook: docs/operate/paged.md#kumaworkloaderrors

  - name: kuma-control-plane
    rules:
      - alert: KumaControlPlaneDown
        expr: absent(up{job="kuma-control-plane"} == 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus reaches no control plane."
          runbook: docs/operate/paged.md#kumacontrolplanedown

      - alert: KumaReplicaDown
        expr: up{job="kuma-control-plane"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The replica {{ $labels.instance }} does not answer."
          runbook: docs/operate/paged.md#kumareplicadown

      - alert: KumaReplicaRestarting
        expr: changes(process_start_time_seconds{job="kuma-control-plane"}[30m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "The replica {{ $labels.instance }} keeps restarting."
          runbook: docs/operate/paged.md#kumareplicarestarting

      - alert: KumaNoLeader
        expr: max by (zone) (leader{job="kuma-control-plane"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The control plane {{ $labels.zone }} has no leader."
          runbook: docs/operate/paged.md#kumanoleader

      - alert: KumaFileDescriptorsLow
        expr: process_open_fds{job="kuma-control-plane"} / process_max_fds{job="kuma-control-plane"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The replica {{ $labels.instance }} uses over 80% of its file descriptors."
          runbook: docs/operate/paged.md#kumafiledescriptorslow

      - alert: KumaRequestsRejected
        expr: increase(sum by (zone, instance) (queue_rejected_total{job="kuma-control-plane"})[15m:30s]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The replica {{ $labels.instance }} is overloaded and rejects requests."
          runbook: docs/operate/paged.md#kumarequestsrejected

      - alert: KumaQuotaExceeded
        expr: increase(sum by (zone, instance) (quota_refusals_total{job="kuma-control-plane"})[15m:30s]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A quota refuses writes in {{ $labels.zone }}."
          runbook: docs/operate/paged.md#kumaquotaexceeded

      - alert: KumaComponentPanicked
        expr: increase(actor_panics_total{job="kuma-control-plane"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A component ({{ $labels.actor }}) of the replica {{ $labels.instance }} has panicked."
          runbook: docs/operate/paged.md#kumacomponentpanicked

  - name: kuma-store
    rules:
      - alert: KumaVoterMissing
        expr: |
          max by (zone) (raft_voters{job="kuma-control-plane"})
            > count by (zone) (raft_has_leader{job="kuma-control-plane", role="voter"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A voter of the Raft group of {{ $labels.zone }} is down or is not scraped."
          runbook: docs/operate/paged.md#kumavotermissing

      - alert: KumaReplicaCutOff
        expr: |
          raft_has_leader{job="kuma-control-plane"} == 0
            and on (zone) leader{job="kuma-control-plane"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The replica {{ $labels.instance }} cannot reach the leader of {{ $labels.zone }}."
          runbook: docs/operate/paged.md#kumareplicacutoff

      - alert: KumaReplicaUnhealthy
        expr: raft_healthy{job="kuma-control-plane"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The replica {{ $labels.instance }} of {{ $labels.zone }} lags, or cannot write to its disk."
          runbook: docs/operate/paged.md#kumareplicaunhealthy

      - alert: KumaDiskSpaceLow
        expr: |
          raft_disk_available_bytes{job="kuma-control-plane"}
            < clamp_max(raft_disk_size_bytes{job="kuma-control-plane"} / 10, 2 * 1024 ^ 3)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The disk of the replica {{ $labels.instance }} of {{ $labels.zone }} is almost full."
          runbook: docs/operate/paged.md#kumadiskspacelow

      - alert: KumaStoreUnavailable
        expr: |
          max by (zone, reason) (unapplied_resources{job="kuma-control-plane", reason=~"KubernetesUnavailable|DatabaseUnavailable"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The control plane {{ $labels.zone }} cannot use its store ({{ $labels.reason }})."
          runbook: docs/operate/paged.md#kumastoreunavailable

      - alert: KumaStoreErrors
        expr: sum by (zone, reason) (rate(store_errors_total{job="kuma-control-plane"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Operations of the store of {{ $labels.zone }} keep failing ({{ $labels.reason }})."
          runbook: docs/operate/paged.md#kumastoreerrors

      - alert: KumaStoreSlow
        expr: histogram_quantile(0.9, sum by (zone, le) (rate(store_bucket{job="kuma-control-plane"}[5m]))) > 2.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The store of {{ $labels.zone }} is slow."
          runbook: docs/operate/paged.md#kumastoreslow

      - alert: KumaWritesLost
        expr: max by (zone, reason) (unapplied_resources{job="kuma-control-plane", reason="WritesLost"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "The database of {{ $labels.zone }} has lost writes."
          runbook: docs/operate/paged.md#kumawriteslost

  - name: kuma-proxies
    rules:
      # This uses the clock of Prometheus, because a single replica cannot see that its own is wrong.
      - alert: KumaCredentialInvalid
        expr: |
          count by (zone) (
            xds_cert_not_before_timestamp_seconds{job="kuma-control-plane"} > time()
            or xds_cert_expiration_timestamp_seconds{job="kuma-control-plane"} < time() - 120)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A certificate in {{ $labels.zone }} has expired or is not valid yet."
          runbook: docs/operate/paged.md#kumacredentialinvalid

      - alert: KumaProxiesOffline
        expr: |
          sum by (zone, mesh) (mesh_dataplanes{job="kuma-control-plane", zone!="Global", status="offline"})
            / sum by (zone, mesh) (mesh_dataplanes{job="kuma-control-plane"}) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Over 20% of the proxies of the mesh {{ $labels.mesh }} in {{ $labels.zone }} are offline."
          runbook: docs/operate/paged.md#kumaproxiesoffline

      - alert: KumaPropagationSlow
        expr: |
          histogram_quantile(0.9, sum by (zone, le) (rate(xds_propagation_seconds_bucket{job="kuma-control-plane"}[5m]))) > 10
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Changes take over 10 seconds to reach proxies in {{ $labels.zone }}."
          runbook: docs/operate/paged.md#kumapropagationslow

      - alert: KumaInjectionFailing
        expr: |
          increase(sum by (instance) (sidecar_injection_total{job=~"kuma-control-plane|kuma-injector", result="failed"})[15m:30s]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses Pods, because it cannot add their sidecar."
          runbook: docs/operate/paged.md#kumainjectionfailing
