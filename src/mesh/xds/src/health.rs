//! Health discovery (HDS): which health checks Envoy runs on its workload and on itself, and how its
//! reports change the Dataplane.

use std::time::Duration;

use envoy_types::pb::envoy::config::core::v3::health_check::{HealthChecker, HttpHealthCheck, TcpHealthCheck};
use envoy_types::pb::envoy::config::core::v3::{HealthCheck, HealthStatus};
use envoy_types::pb::envoy::service::health::v3::{
    ClusterEndpointsHealth, ClusterHealthCheck, HealthCheckSpecifier, LocalityEndpoints,
};
use model::kinds::dataplane::{Dataplane, Inbound, InboundState, ListenerState, ServiceProbe};
use settings::{SettingsTree, keys};

use crate::bootstrap::ProxyMetadata;
use crate::envoy::{UInt32Value, core::Address, duration, endpoint::Endpoint, pipe, socket_address};
use crate::generators::dataplane::inbounds;
use crate::generators::envoy_builders::bind_to_passthrough_source;
use crate::names::ENVOY_ADMIN;
use crate::proxy_builder::redirection_of;

/// Name of the admin cluster in older proxies.
const ENVOY_ADMIN_BEFORE: &str = "kuma:envoy:admin";
/// Address of Envoy's admin interface when it has a port.
const LOOPBACK: &str = "127.0.0.1";

/// `dpServer.hds`: defaults for health checks that a Dataplane does not define.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HealthSettings {
    pub report_interval: Duration,
    /// Timeout of a check.
    pub timeout: Duration,
    /// Interval of checks.
    pub interval: Duration,
    /// Interval of checks without traffic.
    pub no_traffic_interval: Duration,
    /// Successful checks until an endpoint is healthy.
    pub healthy_threshold: u32,
    /// Failed checks until an endpoint is unhealthy.
    pub unhealthy_threshold: u32,
}

impl HealthSettings {
    /// Reads `dpServer.hds`.
    pub fn from_tree(tree: &SettingsTree) -> Self {
        Self {
            report_interval: tree.get(keys::HDS_INTERVAL),
            timeout: tree.get(keys::HDS_CHECK_TIMEOUT),
            interval: tree.get(keys::HDS_CHECK_INTERVAL),
            no_traffic_interval: tree.get(keys::HDS_CHECK_NO_TRAFFIC_INTERVAL),
            healthy_threshold: tree.get(keys::HDS_CHECK_HEALTHY_THRESHOLD),
            unhealthy_threshold: tree.get(keys::HDS_CHECK_UNHEALTHY_THRESHOLD),
        }
    }
}

impl Default for HealthSettings {
    fn default() -> Self {
        Self::from_tree(SettingsTree::defaults())
    }
}

/// Whether any inbound has health checks. Without them reports have no effect.
pub fn has_probes(dataplane: &Dataplane) -> bool {
    probed(dataplane).next().is_some()
}

fn probed(dataplane: &Dataplane) -> impl Iterator<Item = &Inbound> {
    let inbounds = dataplane.networking.iter().flat_map(|networking| &networking.inbound);
    inbounds.filter(|inbound| inbound.service_probe.is_some())
}

/// The addresses of the workload whose probes keep an inbound out of service, as host and port.
pub fn pending_probes(dataplane: &Dataplane) -> Vec<(String, u16)> {
    let served = inbounds(dataplane);
    let pending = probed(dataplane).filter(|inbound| !inbound.is_ready() && inbound.state != InboundState::Ignored);
    let pending = pending.filter_map(|inbound| served.iter().find(|served| served.section == inbound.section_name()));
    pending.map(|served| (served.workload_address.clone(), served.workload_port)).collect()
}

pub fn specifier(dataplane: &Dataplane, metadata: &ProxyMetadata, settings: &HealthSettings) -> HealthCheckSpecifier {
    let admin_port = u16::try_from(metadata.admin_port).unwrap_or_default();
    let admin = match metadata.admin_socket_path.as_str() {
        "" => socket_address(LOOPBACK, admin_port),
        path => pipe(path),
    };
    let ready = HealthChecker::HttpHealthCheck(HttpHealthCheck { path: "/ready".to_owned(), ..Default::default() });
    // The first check fails, because Envoy still starts. Frequent reports are of no use if they repeat that result.
    let no_traffic_interval = settings.no_traffic_interval.min(settings.report_interval);
    let own = check(&ServiceProbe::default(), &HealthSettings { no_traffic_interval, ..*settings }, ready);
    let own = cluster(ENVOY_ADMIN.to_owned(), admin, own);
    let redirection = redirection_of(dataplane, metadata);
    let is_redirected = redirection.enabled(dataplane.address());
    let served = inbounds(dataplane);
    let probes = probed(dataplane).filter_map(|inbound| {
        let probe = inbound.service_probe.as_ref()?;
        let served = served.iter().find(|served| served.section == inbound.section_name())?;
        // Envoy aborts if it gets a host name.
        let ip: std::net::IpAddr = served.workload_address.parse().ok()?;
        let tcp = HealthChecker::TcpHealthCheck(TcpHealthCheck::default());
        let address = socket_address(&served.workload_address, served.workload_port);
        let name = probe_name(inbound);
        let mut cluster = cluster(name, address, check(probe, settings, tcp));
        if is_redirected && !ip.is_loopback() {
            cluster.upstream_bind_config = Some(bind_to_passthrough_source(ip.is_ipv6()));
        }
        Some(cluster)
    });
    HealthCheckSpecifier {
        cluster_health_checks: std::iter::once(own).chain(probes).collect(),
        interval: Some(duration(settings.report_interval)),
    }
}

/// Name of the cluster for the health checks of an inbound.
fn probe_name(inbound: &Inbound) -> String {
    format!("localhost:{}", inbound.workload_port())
}

fn cluster(name: String, address: Address, check: HealthCheck) -> ClusterHealthCheck {
    let endpoint = Endpoint { address: Some(address), ..Default::default() };
    ClusterHealthCheck {
        cluster_name: name,
        health_checks: vec![check],
        locality_endpoints: vec![LocalityEndpoints { endpoints: vec![endpoint], ..Default::default() }],
        ..Default::default()
    }
}

fn check(probe: &ServiceProbe, settings: &HealthSettings, checker: HealthChecker) -> HealthCheck {
    let threshold = |value: u32| Some(UInt32Value { value });
    HealthCheck {
        timeout: Some(duration(probe.timeout.map_or(settings.timeout, |timeout| timeout.to_std()))),
        interval: Some(duration(probe.interval.map_or(settings.interval, |interval| interval.to_std()))),
        healthy_threshold: threshold(probe.healthy_threshold.unwrap_or(settings.healthy_threshold)),
        unhealthy_threshold: threshold(probe.unhealthy_threshold.unwrap_or(settings.unhealthy_threshold)),
        no_traffic_interval: Some(duration(settings.no_traffic_interval)),
        health_checker: Some(checker),
        ..Default::default()
    }
}

/// The Dataplane after a report; `None` when it has not changed. An inbound is ready when both its
/// workload and its proxy are healthy. An ignored inbound stays ignored.
pub fn after_report(dataplane: &Dataplane, report: &[ClusterEndpointsHealth]) -> Option<Dataplane> {
    let reported = |name: &str| report.iter().find(|cluster| cluster.cluster_name == name).and_then(is_healthy);
    let envoy = reported(ENVOY_ADMIN).or_else(|| reported(ENVOY_ADMIN_BEFORE)).unwrap_or(true);
    let mut changed = dataplane.clone();
    let inbounds = changed.networking.iter_mut().flat_map(|networking| &mut networking.inbound);
    for inbound in inbounds.filter(|inbound| inbound.service_probe.is_some()) {
        let ready = envoy && reported(&probe_name(inbound)).unwrap_or(inbound.is_ready());
        set_ready(inbound, ready);
    }
    (changed != *dataplane).then_some(changed)
}

/// The Dataplane of a proxy that is about to stop: its inbounds and zone proxy listeners get no new requests. `None`
/// when nothing changes.
pub fn stopping(dataplane: &Dataplane) -> Option<Dataplane> {
    let mut changed = dataplane.clone();
    if let Some(networking) = &mut changed.networking {
        networking.inbound.iter_mut().for_each(|inbound| set_ready(inbound, false));
        networking.listeners.iter_mut().for_each(|listener| listener.state = ListenerState::NotReady);
    }
    (changed != *dataplane).then_some(changed)
}

/// Whether the only difference is that inbounds have passed their health checks.
pub fn only_becomes_ready(before: &Dataplane, after: &Dataplane) -> bool {
    let mut expected = before.clone();
    let inbounds = expected.networking.iter_mut().flat_map(|networking| &mut networking.inbound);
    for (inbound, _) in inbounds.zip(after.inbounds()).filter(|(_, new)| new.service_probe.is_some() && new.is_ready())
    {
        set_ready(inbound, true);
    }
    expected == *after
}

fn set_ready(inbound: &mut Inbound, ready: bool) {
    if inbound.state == InboundState::Ignored {
        return;
    }
    inbound.state = if ready { InboundState::Ready } else { InboundState::NotReady };
    inbound.health.get_or_insert_default().ready = ready;
}

/// Whether the first endpoint of a cluster is healthy. Unknown counts as healthy.
fn is_healthy(cluster: &ClusterEndpointsHealth) -> Option<bool> {
    let first = cluster.locality_endpoints_health.first()?.endpoints_health.first()?;
    Some(matches!(first.health_status(), HealthStatus::Healthy | HealthStatus::Unknown))
}

/// An inline Dataplane as it is stored. An inbound with health checks keeps its stored state; a new one
/// is not ready until its first successful check.
#[must_use]
pub fn brought(mut dataplane: Dataplane, stored: Option<&Dataplane>) -> Dataplane {
    let known: Vec<_> = stored.into_iter().flat_map(probed).collect();
    let inbounds = dataplane.networking.iter_mut().flat_map(|networking| &mut networking.inbound);
    for inbound in inbounds.filter(|inbound| inbound.service_probe.is_some()) {
        let same = |known: &&&Inbound| known.port == inbound.port && known.workload_port() == inbound.workload_port();
        match known.iter().find(same) {
            Some(known) if inbound.state != InboundState::Ignored => {
                (inbound.state, inbound.health) = (known.state, known.health);
            }
            Some(_) | None => set_ready(inbound, false),
        }
    }
    dataplane
}

#[cfg(test)]
mod tests {
    use envoy_types::pb::envoy::service::health::v3::{EndpointHealth, LocalityEndpointsHealth};
    use serde_json::json;

    use super::*;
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
    fn reports_turn_checked_inbounds_and_leave_others() {
        let started = brought(dataplane(json!({"port": 80, "serviceProbe": {"tcp": {}}})), None);
        assert_eq!(states(&started), [(InboundState::NotReady, false)]);
        let good = report(&[("system_envoy_admin", HealthStatus::Healthy), ("localhost:80", HealthStatus::Healthy)]);
        let ready = after_report(&started, &good).unwrap();
        assert_eq!(states(&ready), [(InboundState::Ready, true)]);
        assert!(only_becomes_ready(&started, &ready) && !only_becomes_ready(&ready, &started));
        assert_eq!(after_report(&ready, &good), None, "nothing new");
        assert_eq!(after_report(&ready, &[]), None, "a report that says nothing changes nothing");

        let draining =
            report(&[("kuma:envoy:admin", HealthStatus::Unhealthy), ("localhost:80", HealthStatus::Healthy)]);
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
}
