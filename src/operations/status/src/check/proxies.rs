//! Checks of proxies and services.

use std::collections::HashMap;
use std::net::IpAddr;

use analysis::observed::has_audit_rules;
use api_types::checks::{CheckCode, codes};
use api_types::{CheckItem, Impact, PendingProxyStatus, UnreachablePeer};
use controllers::identities::coverage::has_identity;
use model::kinds::dataplane::{Dataplane, InboundState, InstanceDrain, Presence, RedirectState};
use model::kinds::dataplane_insight::{CONFINEMENT_GAP, DataplaneInsight};
use model::kinds::mesh_identity::IdentityRequirement;
use model::labels::{SERVICE_ACCOUNT, WORKLOAD, ZONE};
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, MESH, MESH_SERVICE, MESH_TRAFFIC_PERMISSION};
use model::{FaultReason, Kind, Resource};
use rbac::MeshFilter;
use store::State;

use super::item::Report;
use super::versions::describe_outdated;

/// A proxy that has not acknowledged its configuration for longer is an error. Warming clusters takes less.
const STUCK_MS: u64 = 60_000;
/// A proxy chooses the text, so a longer one is cut.
const GAP_LEN_MAX: usize = 300;

/// Proxies that are offline or stuck, and services without a ready instance.
pub(super) fn check_connections(report: &mut Report, impact: &Impact, pending: &[PendingProxyStatus]) {
    report.connected_proxies = impact.online;
    let mut add = |code: CheckCode, kind: Kind, [zone, mesh, name]: [&str; 3]| {
        report.add(code, CheckItem::new(zone, code.meaning).about(kind, mesh, name));
    };
    for proxy in &impact.disconnected_pods {
        add(codes::SIDECAR_DISCONNECTED, DATAPLANE, [&proxy.zone, &proxy.mesh, &proxy.name]);
    }
    for proxy in impact.offline.difference(&impact.disconnected_pods) {
        let code = if impact.online == 0 { codes::ALL_PROXIES_OFFLINE } else { codes::PROXY_OFFLINE };
        add(code, DATAPLANE, [&proxy.zone, &proxy.mesh, &proxy.name]);
    }
    // Its remedy would be wrong for Pods that run.
    for outage in impact.outages.offline_meshes.iter().filter(|_| impact.disconnected_pods.is_empty()) {
        add(codes::MESH_OFFLINE, MESH, [&outage.zone, "", &outage.mesh]);
    }
    for service in &impact.outages.unavailable_services {
        let code = if service.has_instances { codes::SERVICE_UNAVAILABLE } else { codes::SERVICE_EMPTY };
        add(code, MESH_SERVICE, [&service.zone, &service.mesh, &service.name]);
    }
    for proxy in pending.iter().filter(|proxy| proxy.for_ms > STUCK_MS) {
        let since = clock::now().checked_sub(std::time::Duration::from_millis(proxy.for_ms)).ok();
        let item = CheckItem::new(&proxy.zone, codes::PROXY_STUCK.meaning).about(DATAPLANE, &proxy.mesh, &proxy.name);
        report.add(codes::PROXY_STUCK, CheckItem { since, ..item });
    }
}

/// Drained instances, and proxies without mTLS, a ready application or a supported version. A global control plane has copies
/// of all that this reads.
pub(super) fn check_stored(report: &mut Report, state: &State, meshes: &MeshFilter) {
    for mesh in state.list_kind(MESH).map(|mesh| &*mesh.key.name).filter(|mesh| meshes.contains(mesh)) {
        let requirement = IdentityRequirement::read(mesh, |key| state.get(key));
        let without_identity = state.in_mesh(DATAPLANE, mesh).filter(|dataplane| !has_identity(state, dataplane));
        let (lost, plaintext): (Vec<_>, Vec<_>) = without_identity.partition(|it| requirement.applies_to(it));
        for (code, proxies) in [(codes::IDENTITY_MISSING, lost), (codes::NO_MTLS, plaintext)] {
            let Some(first) = proxies.first() else { continue };
            let message = format!("{} ({}, such as {:?})", code.meaning, proxies.len(), first.key.name);
            report.add(code, CheckItem::new("", message).about(MESH, "", mesh));
        }
        for item in state.in_mesh(DATAPLANE, mesh).filter_map(|dataplane| drained_instance(dataplane)) {
            report.add(FaultReason::InstanceDrained.into(), item);
        }
        for item in find_duplicate_addresses(state.in_mesh(DATAPLANE, mesh).map(|it| &**it)) {
            report.add(codes::DUPLICATE_ADDRESS, item);
        }
        for policy in state.in_mesh(MESH_TRAFFIC_PERMISSION, mesh).filter(|it| has_audit_rules(it)) {
            let item = CheckItem::new("", "it is in audit mode: the callers in allowWithShadowDeny are still allowed");
            report.add(codes::AUDIT_MODE, item.about(MESH_TRAFFIC_PERMISSION, mesh, &policy.key.name));
        }
    }
    for insight in state.list_kind(DATAPLANE_INSIGHT).filter(|insight| meshes.contains(&insight.key.mesh)) {
        if let Some(item) = unready_instance(state, insight) {
            report.add(codes::INSTANCE_NOT_READY, item);
        }
        if let Some(gap) = insight.spec().and_then(find_confinement_gap) {
            let item = CheckItem::new("", format!("{:.GAP_LEN_MAX$}", model::printable(&gap)));
            report.add(codes::ENVOY_UNCONFINED, item.about(DATAPLANE, &insight.key.mesh, &insight.key.name));
        }
        if let Some(version) = incompatible_version(insight) {
            let item = CheckItem::new("", format!("its control plane does not support kuma-dp {version}"));
            report.add(codes::INCOMPATIBLE_PROXY, item.about(DATAPLANE, &insight.key.mesh, &insight.key.name));
        } else if let Some(message) = insight.spec().and_then(describe_outdated) {
            let item = CheckItem::new("", message).about(DATAPLANE, &insight.key.mesh, &insight.key.name);
            report.add(codes::OUTDATED_PROXY, item);
        }
    }
}

/// Only serving machines count: the address of a machine that is gone, or of a Pod, may have been given to another one.
fn find_duplicate_addresses<'a>(dataplanes: impl Iterator<Item = &'a Resource>) -> Vec<CheckItem> {
    let mut owners = HashMap::new();
    let mut items = Vec::new();
    for dataplane in
        dataplanes.filter(|it| it.label(SERVICE_ACCOUNT).is_none() && Presence::from_dataplane(it) == Presence::Serving)
    {
        let Some(spec) = dataplane.spec::<Dataplane>() else { continue };
        let Some(ip) = spec.address().parse::<IpAddr>().ok().filter(|ip| !ip.is_loopback()) else { continue };
        for port in spec.inbounds().iter().map(|inbound| inbound.port) {
            let owner = *owners.entry((dataplane.label(ZONE), ip, port)).or_insert(dataplane);
            if owner.label(WORKLOAD) != dataplane.label(WORKLOAD) {
                let message =
                    format!("the instance {} of another workload also claims port {port} of {ip}", owner.key.name);
                items.push(CheckItem::new("", message).about(DATAPLANE, &dataplane.key.mesh, &dataplane.key.name));
            }
        }
    }
    items
}

/// An offline proxy, a drained instance and missing iptables rules have their own codes.
fn unready_instance(state: &State, insight: &Resource) -> Option<CheckItem> {
    insight.spec::<DataplaneInsight>().filter(|it| it.is_online())?;
    let dataplane = state.get(&model::Key { kind: DATAPLANE, ..insight.key.clone() })?;
    let spec = dataplane.spec::<Dataplane>().filter(|spec| spec.drain().is_none() && !lacks_redirection(spec))?;
    let item = CheckItem::new("", describe_unready(spec)?);
    Some(item.about(DATAPLANE, &dataplane.key.mesh, &dataplane.key.name))
}

fn drained_instance(dataplane: &Resource) -> Option<CheckItem> {
    let drain = dataplane.spec::<Dataplane>()?.drain()?;
    let message = format!("{} (since {:.0})", describe_drain(drain), drain.since);
    let item = CheckItem { since: Some(drain.since), ..CheckItem::new("", message) };
    Some(item.about(DATAPLANE, &dataplane.key.mesh, &dataplane.key.name))
}

/// Removes the drained instances from the offline proxies, because maintenance often includes stopping the proxy.
pub(super) fn excuse_drained(impact: &mut Impact, state: &State) {
    impact.offline.retain(|proxy| {
        state.spec(&model::Key::new(DATAPLANE, &proxy.mesh, &proxy.name)).and_then(Dataplane::drain).is_none()
    });
}

/// Removes the offline proxies that may be connected to a replica that did not answer. That replica has its own finding.
pub(super) fn excuse_unknown(impact: &mut Impact, unknown: &[UnreachablePeer], state: &State) {
    impact.offline.retain(|proxy| {
        let has_silent_replica = unknown.iter().any(|peer| peer.zone() == proxy.zone);
        !(has_silent_replica && state.is_proxy_online(&model::Key::new(DATAPLANE, &proxy.mesh, &proxy.name)))
    });
}

/// Names the author and the reason of a drain.
pub(crate) fn describe_drain(InstanceDrain { reason, user, .. }: &InstanceDrain) -> String {
    if user.is_empty() { format!("drained on its machine: {reason}") } else { format!("drained by {user}: {reason}") }
}

/// Explains the first inbound that should get calls, but is not ready.
pub(crate) fn describe_unready(dataplane: &Dataplane) -> Option<String> {
    let inbound = dataplane.inbounds().iter().find(|it| it.state != InboundState::Ignored && !it.is_ready())?;
    let port = inbound.port;
    Some(match &inbound.service_probe {
        _ if lacks_redirection(dataplane) => format!("port {port} gets no calls while the iptables rules are missing"),
        Some(probe) => format!("the workload is not ready on port {port}: the probe `{probe}` does not pass"),
        None => format!("the workload is not ready on port {port}"),
    })
}

fn lacks_redirection(dataplane: &Dataplane) -> bool {
    dataplane.redirection().is_some_and(|it| it.state == Some(RedirectState::Missing))
}

fn find_confinement_gap(insight: &DataplaneInsight) -> Option<String> {
    insight.metadata.as_ref().filter(|_| insight.is_online())?.find_dynamic(CONFINEMENT_GAP)
}

fn incompatible_version(insight: &Resource) -> Option<&str> {
    let stream = insight.spec::<DataplaneInsight>()?.last_subscription().filter(|stream| stream.is_online())?;
    let agent = stream.version.as_ref()?.kuma_dp.as_ref()?;
    (!agent.kuma_cp_compatible && !agent.version.is_empty()).then_some(agent.version.as_str())
}
