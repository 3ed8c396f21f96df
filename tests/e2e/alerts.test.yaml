# For `promtool test rules`. Each mesh is healthy for 30 minutes, and then has a fault.
rule_files:
  - ../../deploy/monitoring/alerts.yaml
evaluation_interval: 5m

tests:
  - name: KumaError
    interval: 1m
    input_series:
      - series: findings{job="kuma-control-plane", zone="east", code="NoInstance", severity="error"}
        values: 0x29 1x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaError"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaError"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaCallsFail
    interval: 1m
    input_series:
      - series: mesh_calls_total{job="kuma-control-plane", zone="east", service="db", caller="web"}
        values: 0+100x60
      - series: mesh_call_errors_total{job="kuma-control-plane", zone="east", service="db", caller="web", cause="client error"}
        values: 0+50x60
      - series: mesh_call_errors_total{job="kuma-control-plane", zone="east", service="db", caller="web", cause="timeout"}
        values: 0+1x29 30+10x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaCallsFail"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaCallsFail"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaWorkloadErrors
    interval: 1m
    input_series:
      - series: envoy_http_downstream_rq_xx{job="kuma-dataplanes", kuma_workload="db", envoy_http_conn_manager_prefix="self_inbound_dp_80", envoy_response_code_class="2"}
        values: 0+100x60
      - series: envoy_cluster_grpc_failure{job="kuma-dataplanes", kuma_workload="db", envoy_cluster_name="self_inbound_dp_80"}
        values: 0+1x29 30+90x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaWorkloadErrors"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaWorkloadErrors"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaWarning
    interval: 1m
    input_series:
      - series: findings{job="kuma-control-plane", zone="east", code="CallsSlow", severity="warning"}
        values: 0x29 1x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaWarning"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaWarning"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaRolloutReverted
    interval: 1m
    input_series:
      - series: rollout_end_timestamp_seconds{job="kuma-control-plane", zone="east", rollout="timeouts", result="reverted"}
        values: _x30 1800x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaRolloutReverted"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaRolloutReverted"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaFindingsStale
    interval: 1m
    input_series:
      - series: findings_evaluation_timestamp_seconds{job="kuma-control-plane", zone="east"}
        values: 0+60x29 1740x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaFindingsStale"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaFindingsStale"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaControlPlaneDown
    interval: 1m
    input_series:
      - series: up{job="kuma-control-plane", zone="east"}
        values: 1x29 0x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaControlPlaneDown"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaControlPlaneDown"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaReplicaDown
    interval: 1m
    input_series:
      - series: up{job="kuma-control-plane", zone="east"}
        values: 1x29 0x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaReplicaDown"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaReplicaDown"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaReplicaRestarting
    interval: 1m
    input_series:
      - series: process_start_time_seconds{job="kuma-control-plane", zone="east"}
        values: 1x9 2x19 3+1x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaReplicaRestarting"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaReplicaRestarting"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaNoLeader
    interval: 1m
    input_series:
      - series: leader{job="kuma-control-plane", zone="east"}
        values: 1x29 0x30
      - series: leader{job="kuma-control-plane", zone="east", instance="b"}
        values: 0x60
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaNoLeader"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaNoLeader"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaFileDescriptorsLow
    interval: 1m
    input_series:
      - series: process_open_fds{job="kuma-control-plane", zone="east"}
        values: 10x29 90x30
      - series: process_max_fds{job="kuma-control-plane", zone="east"}
        values: 100x60
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaFileDescriptorsLow"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaFileDescriptorsLow"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaRequestsRejected
    interval: 1m
    input_series:
      - series: queue_rejected_total{job="kuma-control-plane", zone="east"}
        values: 0x60
      - series: queue_rejected_total{job="kuma-control-plane", zone="east", queue="api"}
        values: _x45 1x15
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaRequestsRejected"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaRequestsRejected"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaQuotaExceeded
    interval: 1m
    input_series:
      - series: quota_refusals_total{job="kuma-control-plane", zone="east"}
        values: 0x60
      - series: quota_refusals_total{job="kuma-control-plane", zone="east", tenant="shop"}
        values: _x45 1x15
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaQuotaExceeded"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaQuotaExceeded"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaComponentPanicked
    interval: 1m
    input_series:
      - series: actor_panics_total{job="kuma-control-plane", zone="east", actor="mesh"}
        values: 0x44 1x15
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaComponentPanicked"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaComponentPanicked"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaVoterMissing
    interval: 1m
    input_series:
      - series: raft_voters{job="kuma-control-plane", zone="east"}
        values: 1x29 2x30
      - series: raft_has_leader{job="kuma-control-plane", zone="east", role="voter"}
        values: 1x60
      - series: raft_has_leader{job="kuma-control-plane", zone="east", role="learner"}
        values: 1x60
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaVoterMissing"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaVoterMissing"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaReplicaCutOff
    interval: 1m
    input_series:
      - series: raft_has_leader{job="kuma-control-plane", zone="east"}
        values: 1x9 0x50
      - series: leader{job="kuma-control-plane", zone="east"}
        values: 0x29 1x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaReplicaCutOff"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaReplicaCutOff"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaReplicaUnhealthy
    interval: 1m
    input_series:
      - series: raft_healthy{job="kuma-control-plane", zone="east"}
        values: 1x9 0 1x18 0x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaReplicaUnhealthy"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaReplicaUnhealthy"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaDiskSpaceLow
    interval: 1m
    input_series:
      - series: raft_disk_available_bytes{job="kuma-control-plane", zone="east"}
        values: 3000000000x29 2000000000x30
      - series: raft_disk_size_bytes{job="kuma-control-plane", zone="east"}
        values: 100000000000x60
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaDiskSpaceLow"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaDiskSpaceLow"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaStoreUnavailable
    interval: 1m
    input_series:
      - series: unapplied_resources{job="kuma-control-plane", zone="east", reason="DatabaseUnavailable", severity="error"}
        values: 0x29 1x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaStoreUnavailable"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaStoreUnavailable"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaStoreErrors
    interval: 1m
    input_series:
      - series: store_errors_total{job="kuma-control-plane", zone="east", reason="unknown"}
        values: 0x9 1x19 2+1x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaStoreErrors"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaStoreErrors"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaStoreSlow
    interval: 1m
    input_series:
      - series: store_bucket{job="kuma-control-plane", zone="east", le="0.1"}
        values: 0+10x29 290x30
      - series: store_bucket{job="kuma-control-plane", zone="east", le="10"}
        values: 0+10x60
      - series: store_bucket{job="kuma-control-plane", zone="east", le="+Inf"}
        values: 0+10x60
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaStoreSlow"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaStoreSlow"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaWritesLost
    interval: 1m
    input_series:
      - series: unapplied_resources{job="kuma-control-plane", zone="east", reason="WritesLost", severity="warning"}
        values: 0x29 1x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaWritesLost"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaWritesLost"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaCredentialInvalid
    interval: 1m
    input_series:
      - series: xds_cert_not_before_timestamp_seconds{job="kuma-control-plane", zone="ahead", mesh="default"}
        values: 0x29 7200x30
      - series: xds_cert_expiration_timestamp_seconds{job="kuma-control-plane", zone="behind", mesh="default"}
        values: 7200x29 0x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaCredentialInvalid"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaCredentialInvalid"})', exp_samples: [{labels: "{}", value: 2}]}

  - name: KumaProxiesOffline
    interval: 1m
    input_series:
      - series: mesh_dataplanes{job="kuma-control-plane", zone="east", status="offline"}
        values: 1x29 4x30
      - series: mesh_dataplanes{job="kuma-control-plane", zone="east", status="online"}
        values: 9x29 6x30
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaProxiesOffline"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaProxiesOffline"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaPropagationSlow
    interval: 1m
    input_series:
      - series: xds_propagation_seconds_bucket{job="kuma-control-plane", zone="east", le="0.1"}
        values: 0+10x29 290x30
      - series: xds_propagation_seconds_bucket{job="kuma-control-plane", zone="east", le="30"}
        values: 0+10x60
      - series: xds_propagation_seconds_bucket{job="kuma-control-plane", zone="east", le="+Inf"}
        values: 0+10x60
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaPropagationSlow"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaPropagationSlow"})', exp_samples: [{labels: "{}", value: 1}]}

  - name: KumaInjectionFailing
    interval: 1m
    input_series:
      - series: sidecar_injection_total{job="kuma-control-plane", zone="east", result="failed"}
        values: 0x60
      - series: sidecar_injection_total{job="kuma-control-plane", zone="east", result="failed", reason="config_error"}
        values: _x45 1x15
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname="KumaInjectionFailing"}[1h])', exp_samples: []}
      - {eval_time: 55m, expr: 'count(ALERTS{alertstate="firing", alertname="KumaInjectionFailing"})', exp_samples: [{labels: "{}", value: 1}]}
