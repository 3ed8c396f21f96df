//! The health checks of a proxy. Envoy runs TCP probes itself, and asks `kuma-dp` for the others: see [`ProbeRequest`].

use std::net::SocketAddr;
use std::time::Duration;

use envoy_types::pb::envoy::config::core::v3::HealthCheck;
use envoy_types::pb::envoy::config::core::v3::health_check::{HealthChecker, HttpHealthCheck, TcpHealthCheck};
use envoy_types::pb::envoy::service::health::v3::{ClusterHealthCheck, HealthCheckSpecifier, LocalityEndpoints};
use envoy_types::pb::envoy::r#type::v3::Int64Range;
use model::address::is_ipv6;
use model::kinds::dataplane::{
    Dataplane, Inbound, InboundState, ProbeMethod, ProbeRequest, RedirectState, ServiceProbe,
};
use settings::{SettingsTree, keys};

use crate::bootstrap::ProxyMetadata;
use crate::envoy::{BoolValue, UInt32Value, core::Address, duration, endpoint::Endpoint, pipe, socket_address};
use crate::generators::dataplane::inbounds;
use crate::generators::envoy_builders::bind_to_passthrough_source;
use crate::names::ENVOY_ADMIN;
use crate::proxy_builder::redirection_of;

/// Address of Envoy's admin interface when it has a port.
const LOOPBACK: &str = "127.0.0.1";
/// An instance gets calls only after its first healthy report. While it starts, it therefore reports at this interval, and soon
/// repeats the failed checks that its application does not notice.
const START_REPORT_INTERVAL: Duration = Duration::from_millis(250);
const START_CHECK_INTERVAL: Duration = Duration::from_millis(25);
/// The interval of the checks of iptables rules that take no instance out of service.
const RULES_NOTICE_INTERVAL: Duration = Duration::from_secs(5);
/// The timeouts in a row that end a role by default. No other instance takes its calls, so one slow probe must not end it.
const ROLE_TIMEOUTS: u32 = 3;
const RULES_INSTALLED: &str = "rules:installed";
/// The states of iptables rules, the worst first. Each has a cluster, and the path of a check that passes in that state.
pub(super) const RULE_CHECKS: [(RedirectState, &str, &str); 4] = [
    (RedirectState::Missing, "rules:missing", ProbeRequest::RULES_MISSING_PATH),
    (RedirectState::Bypassed, "rules:bypassed", ProbeRequest::RULES_BYPASSED_PATH),
    (RedirectState::Repaired, "rules:repaired", ProbeRequest::RULES_REPAIRED_PATH),
    (RedirectState::Installed, RULES_INSTALLED, ProbeRequest::RULES_INSTALLED_PATH),
];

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

/// A probe of the workload, with the socket that it checks.
struct PlannedProbe<'a> {
    inbound: &'a Inbound,
    role: Option<&'a str>,
    probe: &'a ServiceProbe,
    target: SocketAddr,
}

impl PlannedProbe<'_> {
    /// `None` if Envoy runs the probe itself.
    fn request(&self) -> Option<ProbeRequest> {
        ProbeRequest::new(self.probe, self.inbound, self.role, self.target)
    }

    /// Envoy applies the threshold of an HTTP check only to timeouts and to "retriable" statuses. Any other status fails it at once.
    fn count_failures(&self, check: &mut HealthCheck) {
        let Some(threshold) = &mut check.unhealthy_threshold else { return };
        if let (2.., Some(HealthChecker::HttpHealthCheck(http))) = (threshold.value, &mut check.health_checker) {
            http.retriable_statuses = vec![Int64Range { start: 503, end: 504 }];
        } else if self.role.is_some() && self.probe.unhealthy_threshold.is_none() {
            threshold.value = ROLE_TIMEOUTS;
        }
    }
}

/// The probes of all inbounds and roles. Those for a host name are left out, because Envoy aborts if it gets one.
fn list_probes(dataplane: &Dataplane) -> Vec<PlannedProbe<'_>> {
    let served = inbounds(dataplane);
    let mut planned = Vec::new();
    for inbound in dataplane.inbounds() {
        let Some(served) = served.iter().find(|served| served.section == inbound.section_name()) else { continue };
        let Ok(ip) = served.workload_address.parse() else { continue };
        let of_roles = inbound.roles.iter().map(|role| (Some(&*role.name), &role.probe));
        for (role, probe) in inbound.service_probe.iter().map(|probe| (None, probe)).chain(of_roles) {
            let target = SocketAddr::new(ip, probe.other_port().unwrap_or(served.workload_port));
            planned.push(PlannedProbe { inbound, role, probe, target });
        }
    }
    planned
}

/// Whether the Dataplane has health checks. Without them reports have no effect.
pub fn has_probes(dataplane: &Dataplane) -> bool {
    has_watched_rules(dataplane)
        || dataplane.inbounds().iter().any(|it| it.service_probe.is_some() || !it.roles.is_empty())
}

fn has_watched_rules(dataplane: &Dataplane) -> bool {
    dataplane.redirection().is_some_and(|redirection| redirection.state.is_some())
}

/// The sockets of the workload whose TCP probes keep an inbound out of service, as host and port.
pub fn pending_probes(dataplane: &Dataplane) -> Vec<(String, u16)> {
    let is_pending = |inbound: &Inbound| !inbound.is_ready() && inbound.state != InboundState::Ignored;
    let probes = list_probes(dataplane).into_iter().filter(|it| it.role.is_none() && it.request().is_none());
    probes.filter(|it| is_pending(it.inbound)).map(|it| (it.target.ip().to_string(), it.target.port())).collect()
}

/// The same as [`specifier`] for a proxy whose instance is about to get its first calls.
pub fn specify_start(
    dataplane: &Dataplane,
    metadata: &ProxyMetadata,
    settings: &HealthSettings,
) -> HealthCheckSpecifier {
    let report_interval = settings.report_interval.min(START_REPORT_INTERVAL);
    let mut all = specifier(dataplane, metadata, &HealthSettings { report_interval, ..*settings });
    let is_unnoticed = |planned: &PlannedProbe<'_>| {
        planned.probe.interval.is_none() && planned.request().is_some_and(|it| it.method == ProbeMethod::Listening)
    };
    let probes = list_probes(dataplane).into_iter().filter(is_unnoticed).map(|it| probe_name(it.inbound, it.role));
    let repeated = Vec::from_iter(probes.chain([ENVOY_ADMIN, RULES_INSTALLED].map(str::to_owned)));
    let clusters = all.cluster_health_checks.iter_mut().filter(|cluster| repeated.contains(&cluster.cluster_name));
    for check in clusters.flat_map(|cluster| &mut cluster.health_checks) {
        if check.healthy_threshold.is_some_and(|successes| successes.value == 1) {
            let usual = check.no_traffic_interval.replace(duration(START_CHECK_INTERVAL));
            check.no_traffic_healthy_interval = check.no_traffic_healthy_interval.or(usual);
        }
    }
    all
}

/// All health checks of a proxy.
pub fn specifier(dataplane: &Dataplane, metadata: &ProxyMetadata, settings: &HealthSettings) -> HealthCheckSpecifier {
    let admin_port = u16::try_from(metadata.admin_port).unwrap_or_default();
    let admin = match metadata.admin_socket_path.as_str() {
        "" => socket_address(LOOPBACK, admin_port),
        path => pipe(path),
    };
    let own = check(&ServiceProbe::default(), settings, get("/ready"));
    let mut clusters = vec![cluster(ENVOY_ADMIN.to_owned(), admin, own)];

    let ask_agent = |name: String, probe: &ServiceProbe, path: &str| {
        // After a reload, another process answers.
        let check =
            HealthCheck { reuse_connection: Some(BoolValue { value: false }), ..check(probe, settings, get(path)) };
        cluster(name, find_agent(dataplane, metadata), check)
    };
    let is_redirected = redirection_of(dataplane, metadata).enabled(dataplane.address());
    for planned in list_probes(dataplane) {
        let name = probe_name(planned.inbound, planned.role);
        if let Some(request) = planned.request() {
            let mut asked = ask_agent(name, planned.probe, &request.encode());
            asked.health_checks.iter_mut().for_each(|check| planned.count_failures(check));
            clusters.push(asked);
            continue;
        }
        let ip = planned.target.ip();
        let tcp = check(planned.probe, settings, HealthChecker::TcpHealthCheck(TcpHealthCheck::default()));
        clusters.push(ClusterHealthCheck {
            upstream_bind_config: (is_redirected && !ip.is_loopback())
                .then(|| bind_to_passthrough_source(ip.is_ipv6())),
            ..cluster(name, socket_address(&ip.to_string(), planned.target.port()), tcp)
        });
    }
    if has_watched_rules(dataplane) {
        clusters.extend(RULE_CHECKS.map(|(state, name, path)| {
            let mut asked = ask_agent(name.to_owned(), &ServiceProbe::default(), path);
            let seldom = Some(duration(RULES_NOTICE_INTERVAL.max(settings.no_traffic_interval)));
            for check in &mut asked.health_checks {
                match state {
                    RedirectState::Bypassed | RedirectState::Repaired => check.no_traffic_interval = seldom,
                    // The check for missing rules takes precedence.
                    RedirectState::Installed => check.no_traffic_healthy_interval = seldom,
                    _ => {}
                }
            }
            asked
        }));
    }
    HealthCheckSpecifier { cluster_health_checks: clusters, interval: Some(duration(settings.report_interval)) }
}

/// The readiness port of `kuma-dp`. It is beside a TCP admin interface, or else in the address family of the Dataplane.
fn find_agent(dataplane: &Dataplane, metadata: &ProxyMetadata) -> Address {
    let has_tcp_admin = metadata.admin_port > 0 && metadata.admin_socket_path.is_empty();
    let family = if has_tcp_admin { &metadata.admin_address } else { dataplane.address() };
    let loopback = if is_ipv6(family) { "::1" } else { LOOPBACK };
    socket_address(loopback, u16::try_from(metadata.readiness_port).unwrap_or_default())
}

/// Name of the cluster for the probe of an inbound, or of one of its roles.
pub(super) fn probe_name(inbound: &Inbound, role: Option<&str>) -> String {
    let port = inbound.workload_port();
    role.map_or_else(|| format!("localhost:{port}"), |role| format!("localhost:{port}/{role}"))
}

/// The default host is the name of the cluster, which need not be a valid one.
fn get(path: &str) -> HealthChecker {
    let host = if path.starts_with(ProbeRequest::PATH) { "localhost" } else { "" };
    HealthChecker::HttpHealthCheck(HttpHealthCheck {
        path: path.to_owned(),
        host: host.to_owned(),
        ..Default::default()
    })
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
        // These clusters never have traffic, so Envoy uses only this interval.
        no_traffic_interval: Some(duration(probe.interval.map_or(settings.no_traffic_interval, |it| it.to_std()))),
        health_checker: Some(checker),
        ..Default::default()
    }
}
