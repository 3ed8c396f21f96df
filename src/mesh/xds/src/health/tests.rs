//! Which checks Envoy gets, and what its reports change.

use envoy_types::pb::envoy::config::core::v3::HealthStatus;
use envoy_types::pb::envoy::service::health::v3::{ClusterEndpointsHealth, EndpointHealth, LocalityEndpointsHealth};
use model::kinds::dataplane::{Dataplane, InboundState, InstanceDrain, ListenerState, ProbeRequest, RedirectState};
use serde_json::json;

use super::*;
use crate::bootstrap::ProxyMetadata;
use crate::json::to_json;

fn dataplane(inbound: serde_json::Value) -> Dataplane {
    serde_json::from_value(json!({"networking": {"address": "10.20.0.1", "inbound": [inbound],
        "transparentProxying": {"redirectPortInbound": 15006, "redirectPortOutbound": 15001}}}))
    .unwrap()
}

#[test]
fn no_host_name_is_sent_for_a_probe() {
    let mut dataplane = dataplane(json!({"port": 80, "serviceProbe": {"tcp": {}}}));
    for (address, checks) in [("10.0.0.1", 2), ("web.example", 1)] {
        dataplane.networking.as_mut().unwrap().address = address.to_owned();
        let sent = specifier(&dataplane, &ProxyMetadata::default(), &HealthSettings::default());
        assert_eq!(sent.cluster_health_checks.len(), checks, "{address}");
    }
}

fn report(clusters: &[(&str, HealthStatus)]) -> Vec<ClusterEndpointsHealth> {
    let cluster = |(name, status): &(&str, HealthStatus)| ClusterEndpointsHealth {
        cluster_name: (*name).to_owned(),
        locality_endpoints_health: vec![LocalityEndpointsHealth {
            endpoints_health: vec![EndpointHealth { health_status: (*status).into(), ..Default::default() }],
            ..Default::default()
        }],
    };
    clusters.iter().map(cluster).collect()
}

fn states(dataplane: &Dataplane) -> Vec<(InboundState, bool)> {
    let inbounds = dataplane.networking.iter().flat_map(|networking| &networking.inbound);
    inbounds.map(|inbound| (inbound.state, inbound.is_healthy())).collect()
}

#[test]
fn the_workload_and_the_proxy_are_checked() {
    let dataplane = dataplane(json!({"port": 9000, "servicePort": 80,
        "serviceProbe": {"tcp": {}, "timeout": "7s", "healthyThreshold": 3}}));
    let metadata = ProxyMetadata { admin_socket_path: "/w/admin.sock".to_owned(), ..Default::default() };
    let message = specifier(&dataplane, &metadata, &HealthSettings::default());
    let json = to_json(&message).unwrap();
    assert_eq!(json["interval"], "5s");
    let [own, workload] = json["clusterHealthChecks"].as_array().unwrap().as_slice() else { panic!("{json}") };
    assert_eq!(own["clusterName"], "system_envoy_admin");
    assert_eq!(own["localityEndpoints"][0]["endpoints"][0]["address"]["pipe"]["path"], "/w/admin.sock");
    assert_eq!(own["healthChecks"][0]["httpHealthCheck"]["path"], "/ready");
    assert_eq!(workload["clusterName"], "localhost:80");
    let check = &workload["healthChecks"][0];
    assert_eq!((&check["timeout"], &check["interval"]), (&json!("7s"), &json!("1s")));
    assert_eq!((&check["healthyThreshold"], &check["unhealthyThreshold"]), (&json!(3), &json!(1)));
    assert_eq!(workload["upstreamBindConfig"]["sourceAddress"]["address"], "127.0.0.6");
    let address = &workload["localityEndpoints"][0]["endpoints"][0]["address"]["socketAddress"];
    assert_eq!(*address, json!({"address": "10.20.0.1", "portValue": 80}));
}

#[test]
fn a_threshold_counts_failed_probes_and_a_role_survives_single_timeouts() {
    let [plain, patient] = [json!({"listening": {}}), json!({"listening": {}, "unhealthyThreshold": 2})];
    for (inbound, threshold, counts_failures) in [
        (json!({"port": 80, "serviceProbe": plain}), 1, false),
        (json!({"port": 80, "serviceProbe": patient}), 2, true),
        (json!({"port": 80, "roles": [{"name": "primary", "probe": plain}]}), 3, false),
        (json!({"port": 80, "roles": [{"name": "primary", "probe": patient}]}), 2, true),
    ] {
        let message = specifier(&dataplane(inbound), &ProxyMetadata::default(), &HealthSettings::default());
        let check = to_json(&message).unwrap()["clusterHealthChecks"][1]["healthChecks"][0].take();
        assert_eq!(check["unhealthyThreshold"], threshold, "{check}");
        assert_eq!(check["httpHealthCheck"]["retriableStatuses"].is_array(), counts_failures, "{check}");
    }
}

#[test]
fn reports_turn_checked_inbounds_and_leave_others() {
    let started = brought(dataplane(json!({"port": 80, "serviceProbe": {"tcp": {}}})), None);
    assert_eq!(states(&started), [(InboundState::NotReady, false)]);
    let good = report(&[("system_envoy_admin", HealthStatus::Healthy), ("localhost:80", HealthStatus::Healthy)]);
    let ready = after_report(&started, &good).unwrap();
    assert_eq!(states(&ready), [(InboundState::Ready, true)]);
    assert!(only_becomes_ready(&started, &ready) && !only_becomes_ready(&ready, &started));
    assert_eq!(after_report(&ready, &good), None, "nothing new");
    assert_eq!(after_report(&ready, &[]), None, "a report that says nothing changes nothing");

    let draining = report(&[("kuma:envoy:admin", HealthStatus::Unhealthy), ("localhost:80", HealthStatus::Healthy)]);
    assert_eq!(states(&after_report(&ready, &draining).unwrap()), [(InboundState::NotReady, false)]);
    let ignored = dataplane(json!({"port": 80, "state": "Ignored", "serviceProbe": {"tcp": {}}}));
    assert_eq!(after_report(&ignored, &draining), None);
    assert_eq!(after_report(&dataplane(json!({"port": 80})), &draining), None, "it is not checked");
}

#[test]
fn a_proxy_that_stops_takes_no_new_requests() {
    let stopped = stopping(&dataplane(json!({"port": 80}))).unwrap();
    assert_eq!(states(&stopped), [(InboundState::NotReady, false)]);
    assert_eq!(stopping(&stopped), None);
    let egress = json!({"networking": {"address": "10.0.0.1", "listeners": [{"type": "ZoneEgress", "port": 1}]}});
    let egress = stopping(&serde_json::from_value(egress).unwrap()).unwrap();
    assert_eq!(egress.networking.unwrap().listeners[0].state, ListenerState::NotReady);
}

#[test]
fn a_proxy_that_comes_back_stays_ready() {
    let plain = || dataplane(json!({"port": 80, "serviceProbe": {"tcp": {}}}));
    let good = report(&[("localhost:80", HealthStatus::Healthy)]);
    let ready = after_report(&brought(plain(), None), &good).unwrap();
    assert_eq!(brought(plain(), Some(&ready)), ready);
}

#[test]
fn kuma_dp_runs_the_probes_that_envoy_cannot() {
    let role = json!({"name": "primary", "probe": {"http": {"port": 8008, "path": "/a?b=c"}, "interval": "3s"}});
    let dataplane = dataplane(json!({"port": 5432, "serviceProbe": {"listening": {}}, "roles": [role]}));
    let metadata = ProxyMetadata { readiness_port: 9902, ..Default::default() };
    let sent = to_json(&specifier(&dataplane, &metadata, &HealthSettings::default())).unwrap();
    let role = &sent["clusterHealthChecks"][2];
    let address = &role["localityEndpoints"][0]["endpoints"][0]["address"]["socketAddress"];
    assert_eq!(*address, json!({"address": "127.0.0.1", "portValue": 9902}));
    assert_eq!(role["healthChecks"][0]["noTrafficInterval"], "3s");
    let path = role["healthChecks"][0]["httpHealthCheck"]["path"].as_str().unwrap();
    let request = ProbeRequest::decode(path.split_once('?').unwrap().1).unwrap();
    assert_eq!((request.address.to_string(), &*request.resource), ("10.20.0.1:8008".to_owned(), "/a?b=c"));
    assert_eq!(pending_probes(&brought(dataplane, None)), [], "kuma-dp must not connect to the application");
}

#[test]
fn a_role_follows_its_probe_and_survives_a_reconnect() {
    let inline = dataplane(json!({"port": 80, "roles": [{"name": "primary", "probe": {"exec": {}}, "active": true}]}));
    let takes_calls = |dataplane: &Dataplane| {
        dataplane.inbounds()[0].is_ready_for(&serde_json::from_value(json!("primary")).unwrap())
    };
    let started = brought(inline.clone(), None);
    assert!(!takes_calls(&started) && started.inbounds()[0].is_ready());
    let promoted = after_report(&started, &report(&[("localhost:80/primary", HealthStatus::Healthy)])).unwrap();
    assert!(takes_calls(&promoted) && takes_calls(&brought(inline, Some(&promoted))));
    assert_eq!(after_report(&promoted, &report(&[("localhost:80/primary", HealthStatus::Timeout)])), Some(started));
}

#[test]
fn neither_missing_rules_nor_maintenance_leave_an_inbound_ready() {
    let mut inline = dataplane(json!({"port": 80, "serviceProbe": {"listening": {}}}));
    inline.networking.as_mut().unwrap().transparent_proxying.as_mut().unwrap().state = Some(RedirectState::Installed);
    let report_with = |rules| report(&[("localhost:80", HealthStatus::Healthy), (rules, HealthStatus::Healthy)]);
    let mut open = after_report(&inline, &report_with("rules:missing")).unwrap();
    assert_eq!(open.redirection().unwrap().state, Some(RedirectState::Missing));
    assert_eq!(states(&open), [(InboundState::NotReady, false)]);

    open.set_drain(Some(InstanceDrain::default()));
    let mut repaired = after_report(&open, &report_with("rules:installed")).unwrap();
    assert_eq!(states(&repaired), [(InboundState::NotReady, true)]);
    assert_eq!(without_health(&repaired), without_health(&inline));
    repaired.set_drain(None);
    assert_eq!(states(&repaired), [(InboundState::Ready, true)]);
}

#[test]
fn a_joining_machine_is_not_ready_until_callers_can_use_mtls() {
    let mut joining = dataplane(json!({"port": 80, "serviceProbe": {"listening": {}}}));
    joining.networking.as_mut().unwrap().transparent_proxying.as_mut().unwrap().state = Some(RedirectState::Pending);
    for (rules, expected) in
        [(HealthStatus::Unhealthy, InboundState::NotReady), (HealthStatus::Healthy, InboundState::Ready)]
    {
        let results = report(&[("localhost:80", HealthStatus::Healthy), ("rules:installed", rules)]);
        assert_eq!(after_report(&joining, &results).unwrap().inbounds()[0].state, expected);
    }
}
