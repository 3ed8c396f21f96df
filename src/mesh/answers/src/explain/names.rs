//! Finds Dataplanes and services by the names that people use.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::input::hint;
use model::labels::WORKLOAD;
use model::registry::{MESH_EXTERNAL_SERVICE, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE};
use model::{Kri, Resource};
use serde::{Deserialize, Serialize};
use xds::MeshView;
use xds::view::{DataplaneEntry, Destination, Port};

use super::report::ExplainedService;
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
fn spellings(kri: &Kri) -> [String; 4] {
    [kri.name.to_string(), namespaced_name(kri), format!("{}@{}", kri.name, location(kri)), full_name(kri)]
}

fn location(kri: &Kri) -> &str {
    let of_kind = [(MESH_MULTI_ZONE_SERVICE, "any"), (MESH_EXTERNAL_SERVICE, "external")];
    of_kind.into_iter().find(|(kind, _)| *kind == kri.kind).map_or(&kri.zone, |(_, location)| location)
}

fn full_name(kri: &Kri) -> String {
    format!("{}@{}", namespaced_name(kri), location(kri)).trim_end_matches('@').to_owned()
}

/// The name of a destination for proxies of this zone.
pub(super) fn service_name(service: &Destination) -> String {
    if is_local_service(service) { namespaced_name(&service.kri) } else { full_name(&service.kri) }
}

fn is_local_service(service: &Destination) -> bool {
    service.is_local && service.key.kind == MESH_SERVICE
}

impl ExplainedService {
    pub(super) fn of(service: &Destination, port: &Port) -> Self {
        Self { name: format!("{}:{}", service_name(service), port.number), kri: service.port_kri(port).to_string() }
    }
}

pub(super) fn ambiguous(name: &str, alternatives: impl Iterator<Item = String>) -> ExplainError {
    let alternatives: Vec<_> = alternatives.take(ALTERNATIVES_MAX).collect();
    ExplainError::Invalid(format!("{name:?} is ambiguous: use one of {}", alternatives.join(", ")))
}

fn not_found(what: &str, name: &str, known: impl Iterator<Item = String>) -> ExplainError {
    let known: Vec<_> = known.collect();
    ExplainError::NotFound(format!("there is no {what} {name:?}{}", hint(name, None, known.iter().map(String::as_str))))
}

/// The Dataplane with this name or identifier, or else an instance of the workload with this name, if possible an online one.
///
/// # Errors
/// If there is none, or several zones or namespaces have the name.
pub fn find_dataplane<'a>(
    all: &[&'a Arc<Resource>],
    name: &str,
    is_online: impl Fn(&Resource) -> bool,
) -> Result<&'a Arc<Resource>, ExplainError> {
    let wanted = Kri::parse(name);
    let is_exact = |it: &Resource| *it.key.name == *name || wanted.as_ref().is_some_and(|kri| *kri == Kri::of(it));
    if let Some(exact) = all.iter().find(|it| is_exact(it)) {
        return Ok(exact);
    }
    let identifiers: [fn(&Resource) -> Option<Kri>; 2] =
        [|it| Some(Kri::of(it)), |it| Some(Kri { name: it.label(WORKLOAD)?.into(), ..Kri::of(it) })];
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

/// The ports that `name[:port]` means to a caller. Of several services it prefers that of its namespace, then one in its scope,
/// then the MeshService of its zone.
pub(super) fn find_service<'a>(
    view: &'a MeshView,
    caller: &DataplaneEntry,
    text: &str,
) -> Result<(&'a Destination, &'a [Port]), ExplainError> {
    let kri = Kri::parse(text);
    let (name, section) = text.rsplit_once(':').unwrap_or((text, kri.as_ref().map_or("", |kri| &kri.section)));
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
            Err(ExplainError::NotFound(format!("{name} has no port {section:?}: its ports are {ports:?}")))
        }
    }
}

fn named_service<'a>(
    view: &'a MeshView,
    caller: &DataplaneEntry,
    name: &str,
) -> Result<&'a Arc<Destination>, ExplainError> {
    let names = |it: &Arc<Destination>| {
        let in_cluster = is_local_service(it) && !it.kri.namespace.is_empty();
        let in_cluster = in_cluster.then(|| format!("{}.svc.cluster.local", namespaced_name(&it.kri)));
        [&spellings(&it.kri)[..], &[it.key.name.to_string()], &it.hostnames, &it.vips, in_cluster.as_slice()].concat()
    };
    let namespace = Kri::of(&caller.resource).namespace;
    let reachable: BTreeSet<_> = view.reachable_ports(caller).into_iter().map(|(service, _)| &service.key).collect();
    let rank = |it: &Destination| {
        (!namespace.is_empty() && it.kri.namespace == namespace, reachable.contains(&it.key), is_local_service(it))
    };
    let mut found: Vec<_> = view.destinations().filter(|it| names(it).iter().any(|own| own == name)).collect();
    let best = found.iter().map(|it| rank(it)).max();
    found.retain(|it| Some(rank(it)) == best);
    match found[..] {
        [] => Err(not_found("service", name, view.destinations().flat_map(names))),
        [only] => Ok(only),
        _ => Err(ambiguous(name, found.iter().map(|it| full_name(&it.kri)))),
    }
}
