//! Finds policies that should protect ports, but do not. Where the control plane stores Dataplanes and gateways itself, it refuses
//! most such changes ([`policy::selection::protection`]).

use std::collections::BTreeSet;
use std::sync::Arc;

use model::Fault;
use model::FaultReason::{NotEnforced, UnresolvedReference};
use model::kinds::target_ref::RefKind;
use model::labels::{GATEWAY, WORKLOAD};
use policy::Policy;
use policy::selection::protection::{is_protecting, selects_section, skips_tcp_ports};
use policy::selection::{collect_required_labels, matches_labels};

use crate::generators::transparent_proxy::NO_SERVICE_PORT;
use crate::view::{DataplaneEntry, MeshView};

/// The reason why a policy does not protect what it is meant for.
pub(super) fn check(view: &MeshView, policy: &Policy) -> Option<Fault> {
    if !is_protecting(policy) {
        return None;
    }
    let names = view.dataplanes.select(&collect_required_labels(policy));
    let entries = names.iter().filter_map(|name| view.dataplane(name));
    let proxies = Vec::from_iter(entries.filter(|entry| matches_labels(policy, &entry.subject)));
    let key = &policy.resource.key;
    explain_missing_section(policy, &proxies)
        .map(|why| Fault::new(key, UnresolvedReference, why))
        .or_else(|| explain_tcp_ports(policy, &proxies).map(|why| Fault::new(key, NotEnforced, why)))
}

/// Finds proxies that lack the named port: all of them, or instances of a workload in which the port has another name.
fn explain_missing_section(policy: &Policy, proxies: &[&Arc<DataplaneEntry>]) -> Option<String> {
    let target = &policy.spec.target_ref;
    let section = target.section()?;
    let is_checked = match policy.resource.is_local() {
        // `explain_unattached` checks the listeners of a gateway, also while it has no instance.
        true => target.label(GATEWAY).is_none(),
        // A policy of another control plane may be meant for the workloads of other zones.
        false => target.labels.as_ref().is_some_and(|labels| !labels.is_empty()),
    };
    if !is_checked {
        return None;
    }
    let (with_section, without_section): (Vec<&Arc<DataplaneEntry>>, Vec<_>) =
        proxies.iter().copied().partition(|entry| entry.subject.inbounds().any(|(_, name)| name == section));
    let mut named_ports = BTreeSet::new();
    for entry in &with_section {
        let ports = entry.subject.inbounds().filter(|(_, name)| *name == section);
        named_ports.extend(ports.filter_map(|(key, _)| Some((entry.labels.get(WORKLOAD)?, key.port))));
    }
    let has_renamed_port = |entry: &DataplaneEntry| {
        let workload = entry.labels.get(WORKLOAD);
        entry.subject.inbounds().any(|(key, _)| workload.is_some_and(|it| named_ports.contains(&(it, key.port))))
    };
    let entry = without_section.into_iter().find(|entry| with_section.is_empty() || has_renamed_port(entry))?;
    let ports = Vec::from_iter(entry.subject.inbounds().map(|(_, name)| name)).join(", ");
    Some(format!(
        "spec.targetRef.sectionName: {} has no port {section:?}, so the policy does not protect it (its ports: {ports})",
        entry.name()
    ))
}

/// Finds a TCP port that a policy for requests selects. With `skipTcpPorts` that counts only if it selects no HTTP port.
fn explain_tcp_ports(policy: &Policy, proxies: &[&Arc<DataplaneEntry>]) -> Option<String> {
    let target = &policy.spec.target_ref;
    if !policy.resource.key.kind.checks_requests {
        return None;
    }
    let ports = proxies.iter().flat_map(|entry| {
        let inbounds = entry.list_inbounds().into_iter().filter(|it| it.port != NO_SERVICE_PORT);
        inbounds.filter(|it| selects_section(policy, &entry.subject, &it.section)).map(move |it| (entry.name(), it))
    });
    let (proxy, port) = ports.clone().find(|(_, port)| !port.protocol.is_http()).map(|(proxy, it)| (proxy, it.port))?;
    let remedy = "set its protocol to http, http2 or grpc, or select other ports with spec.targetRef";
    if target.section().is_some() {
        return Some(format!("port {port} of {proxy} is TCP, so all its connections are closed: {remedy}"));
    }
    // A policy for all zones also reaches those that have only databases.
    let is_for_all_zones = target.kind == RefKind::Mesh && !policy.resource.is_local();
    if !is_for_all_zones && ports.into_iter().all(|(_, port)| !port.protocol.is_http()) {
        return Some(format!(
            "it selects only TCP ports, such as {port} of {proxy}, so no request is checked: {remedy}"
        ));
    }
    (!skips_tcp_ports(policy)).then(|| {
        format!(
            "port {port} of {proxy} is TCP, so it is open without a check: {remedy}; spec.skipTcpPorts accepts open TCP ports"
        )
    })
}
