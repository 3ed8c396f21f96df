//! Finds Dataplanes and services by the names that people use.

use std::collections::BTreeSet;
use std::sync::Arc;

use api_types::ExplainedService;
use model::input::hint;
use model::labels::{GATEWAY, WORKLOAD};
use model::registry::{MESH_EXTERNAL_SERVICE, MESH_GATEWAY, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE};
use model::{Kri, Resource};
use serde::{Deserialize, Serialize};
use xds::MeshView;
use xds::view::{DataplaneEntry, Destination, Port, application};

use crate::policy_field::namespaced_name;

/// An error lists at most this many alternatives, so that it fits on a screen.
const ALTERNATIVES_MAX: usize = 10;

/// Why there is no explanation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ExplainError {
    /// Nothing has this name.
    #[error("{0}")]
    NotFound(String),
    /// The question is ambiguous or malformed, or its resource cannot be read.
    #[error("{0}")]
    Invalid(String),
}

/// `name` and `name.namespace`, each also with `@location`.
pub(crate) fn spellings(kri: &Kri) -> [String; 4] {
    [kri.name.to_string(), namespaced_name(kri), format!("{}@{}", kri.name, location(kri)), full_name(kri)]
}

fn location(kri: &Kri) -> &str {
    let of_kind = [(MESH_MULTI_ZONE_SERVICE, "any"), (MESH_EXTERNAL_SERVICE, "external"), (MESH_GATEWAY, "gateway")];
    of_kind.into_iter().find(|(kind, _)| *kind == kri.kind).map_or(&kri.zone, |(_, location)| location)
}

pub(crate) fn full_name(kri: &Kri) -> String {
    format!("{}@{}", namespaced_name(kri), location(kri)).trim_end_matches('@').to_owned()
}

/// The name of a service as in `top`, and its zone. That is empty unless it is a MeshService.
pub fn split_service_name(kri: &Kri) -> (String, &str) {
    if kri.kind == MESH_SERVICE { (namespaced_name(kri), &kri.zone) } else { (full_name(kri), "") }
}

/// The name of a destination for proxies of this zone.
pub(crate) fn service_name(service: &Destination) -> String {
    if is_local_service(service) { namespaced_name(&service.kri) } else { full_name(&service.kri) }
}

/// The names that the DNS of Kubernetes resolves in all namespaces.
pub(super) fn cluster_names(name: &str, namespace: &str) -> [String; 3] {
    ["", ".svc", ".svc.cluster.local"].map(|suffix| format!("{name}.{namespace}{suffix}"))
}

fn is_local_service(service: &Destination) -> bool {
    service.is_local && service.key.kind == MESH_SERVICE
}

pub(crate) fn describe_port(service: &Destination, port: &Port) -> ExplainedService {
    ExplainedService {
        name: format!("{}:{}", service_name(service), port.number),
        kri: service.port_kri(port).to_string(),
    }
}

pub(super) fn ambiguous(name: &str, mut alternatives: impl Iterator<Item = String>) -> ExplainError {
    let mut listed: Vec<_> = alternatives.by_ref().take(ALTERNATIVES_MAX).collect();
    if let more @ 1.. = alternatives.count() {
        listed.push(format!("or {more} more"));
    }
    ExplainError::Invalid(format!("{name:?} is ambiguous: use one of {}", listed.join(", ")))
}

pub(crate) fn not_found(what: &str, name: &str, known: impl Iterator<Item = String>) -> ExplainError {
    let known: Vec<_> = known.collect();
    ExplainError::NotFound(format!("there is no {what} {name:?}{}", hint(name, None, known.iter().map(String::as_str))))
}

/// The Dataplane with this name or identifier, or else an instance of the workload or gateway with this name, if possible an online one.
///
/// # Errors
/// If there is none, or several zones or namespaces have the name.
pub fn find_dataplane<'a>(
    all: &[&'a Arc<Resource>],
    name: &str,
    is_online: impl Fn(&Resource) -> bool,
) -> Result<&'a Arc<Resource>, ExplainError> {
    let wanted = Kri::parse(name);
    let is_exact =
        |it: &Resource| *it.key.name == *name || wanted.as_ref().is_some_and(|kri| *kri == Kri::from_resource(it));
    if let Some(exact) = all.iter().find(|it| is_exact(it)) {
        return Ok(exact);
    }
    let identifiers: [fn(&Resource) -> Option<Kri>; 4] = [
        |it| Some(Kri::from_resource(it)),
        |it| Some(Kri { name: application(&it.meta.labels)?.as_str().into(), ..Kri::from_resource(it) }),
        |it| Some(Kri { name: it.label(WORKLOAD)?.into(), ..Kri::from_resource(it) }),
        |it| Some(Kri { name: it.label(GATEWAY)?.into(), ..Kri::from_resource(it) }),
    ];
    let has_name = |kri: &Kri| name.starts_with(&*kri.name) && spellings(kri).iter().any(|it| it == name);
    for identify in identifiers {
        let found: Vec<_> = all.iter().filter_map(|it| Some((identify(it).filter(has_name)?, *it))).collect();
        let distinct: BTreeSet<_> = found.iter().map(|(kri, _)| kri).collect();
        if distinct.len() > 1 {
            return Err(ambiguous(name, distinct.into_iter().map(full_name)));
        }
        if let Some((_, chosen)) = found.iter().find(|(_, it)| is_online(it)).or(found.first()) {
            return Ok(chosen);
        }
    }
    let known: BTreeSet<_> = all.iter().flat_map(|it| identifiers.map(|identify| identify(it))).flatten().collect();
    Err(not_found("Dataplane or workload", name, known.iter().flat_map(spellings)))
}

/// The service with this identifier or stored name, or else with `name[.namespace][@zone|@any|@external]`.
///
/// # Errors
/// If there is none, or several have the name.
pub fn find_stored_service<'a>(all: &[&'a Arc<Resource>], name: &str) -> Result<&'a Arc<Resource>, ExplainError> {
    let wanted = Kri::parse(name).map(|kri| kri.with_section(""));
    let is_exact =
        |it: &Resource| *it.key.name == *name || wanted.as_ref().is_some_and(|kri| *kri == Kri::from_resource(it));
    let mut found: Vec<_> = all.iter().copied().filter(|it| is_exact(it)).collect();
    if found.is_empty() {
        found.extend(all.iter().copied().filter(|it| spellings(&Kri::from_resource(it)).iter().any(|own| own == name)));
    }
    match found[..] {
        [] => Err(not_found("service", name, all.iter().flat_map(|it| spellings(&Kri::from_resource(it))))),
        [only] => Ok(only),
        _ => Err(ambiguous(name, found.iter().map(|it| full_name(&Kri::from_resource(it))))),
    }
}

/// The ports that `name[:port]` means to a caller. Of several services it prefers that of its namespace, then one in its scope,
/// then the MeshService of its zone.
pub(super) fn find_service<'a>(
    view: &'a MeshView,
    caller: &DataplaneEntry,
    text: &str,
) -> Result<(&'a Destination, &'a [Port]), ExplainError> {
    let (name, section) = text.rsplit_once(':').unwrap_or((text, ""));
    let kri = Kri::parse(name);
    let section = kri.as_ref().filter(|_| section.is_empty()).map_or(section, |kri| &kri.section);
    let service = match kri.as_ref().and_then(|kri| view.destination(kri)) {
        Some(service) => service,
        None => named_service(view, caller, name)?,
    };
    let is_meant = |port: &&Port| *port.section == *section || port.number.to_string() == section;
    match service.ports.iter().find(is_meant) {
        Some(port) => Ok((service, std::slice::from_ref(port))),
        None if section.is_empty() && !service.ports.is_empty() => Ok((service, &service.ports)),
        None => {
            let ports: Vec<_> = service.ports.iter().map(|port| port.number).collect();
            Err(ExplainError::NotFound(format!(
                "{} has no port {section:?}: its ports are {ports:?}",
                service_name(service)
            )))
        }
    }
}

/// All names and addresses of a service.
pub(crate) fn service_names(it: &Arc<Destination>) -> Vec<String> {
    let in_cluster = is_local_service(it) && !it.kri.namespace.is_empty();
    let in_cluster = in_cluster.then(|| cluster_names(&it.kri.name, &it.kri.namespace));
    [&spellings(&it.kri)[..], &[it.key.name.to_string()], &it.hostnames, &it.vips, in_cluster.as_slice().as_flattened()]
        .concat()
}

fn named_service<'a>(
    view: &'a MeshView,
    caller: &DataplaneEntry,
    name: &str,
) -> Result<&'a Arc<Destination>, ExplainError> {
    let namespace = Kri::from_resource(&caller.resource).namespace;
    let reachable: BTreeSet<_> = view.reachable_ports(caller).into_iter().map(|(service, _)| &service.key).collect();
    let rank = |it: &Destination| {
        (!namespace.is_empty() && it.kri.namespace == namespace, reachable.contains(&it.key), is_local_service(it))
    };
    let mut found: Vec<_> = view.destinations().filter(|it| service_names(it).iter().any(|own| own == name)).collect();
    let best = found.iter().map(|it| rank(it)).max();
    found.retain(|it| Some(rank(it)) == best);
    match found[..] {
        [] => Err(not_found("service", name, view.destinations().flat_map(service_names))),
        [only] => Ok(only),
        _ => Err(ambiguous(name, found.iter().map(|it| full_name(&it.kri)))),
    }
}
