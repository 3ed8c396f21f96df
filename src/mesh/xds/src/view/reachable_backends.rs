//! The destinations that a dataplane can call, according to its spec or its MeshScopes.

use std::collections::BTreeSet;

use model::kinds::dataplane::{Dataplane, OutboundRef, ReachableBackendRef};
use model::kinds::mesh_identity;
use model::kinds::mesh_scope::{ScopeConf, ScopeMode, ScopeRef};
use model::{Kind, Labels, registry};
use policy::Shadow;

use super::destinations::{Destination, Port};
use super::{DataplaneEntry, MeshView};

/// Label with the display name of a resource.
const DISPLAY_NAME: &str = "kuma.io/display-name";
/// Label with the Kubernetes namespace of a resource.
const NAMESPACE: &str = "k8s.kuma.io/namespace";

/// Selects destinations of a kind by labels.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BackendSelector {
    pub kind: Kind,
    pub labels: Labels,
    /// The name or number of a port; `None` for all ports.
    pub section: Option<String>,
}

impl BackendSelector {
    /// The ports that it selects of one of its destinations.
    pub fn ports<'a>(&self, destination: &'a Destination) -> &'a [Port] {
        match &self.section {
            None => &destination.ports,
            Some(section) => destination.port(section).map(std::slice::from_ref).unwrap_or_default(),
        }
    }
}

/// The destinations that a dataplane can call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ReachableBackends {
    /// Whether it can call all of them.
    pub all: bool,
    /// Destinations by labels.
    pub refs: Vec<BackendSelector>,
    /// The dataplane can also call the destinations that permit one of these SPIFFE IDs.
    pub spiffe_ids: Vec<String>,
    /// Whether it can call nothing because it has no scope at all, rather than an empty one.
    pub is_missing: bool,
}

impl ReachableBackends {
    /// The destinations that a Dataplane with these labels lists itself; `None` if it has no list.
    pub(super) fn from_dataplane(spec: &Dataplane, labels: &Labels) -> Option<Self> {
        let networking = spec.networking.as_ref()?;
        let outbounds = networking.outbound.iter().filter_map(|outbound| outbound.backend_ref.as_ref());
        let mut refs = distinct(outbounds.filter_map(|backend| select_for_outbound(backend, labels)));
        if refs.is_empty() {
            let reachable = networking.transparent_proxying.as_ref()?.reachable_backends.as_ref()?;
            refs = distinct(reachable.refs.iter().filter_map(select_reachable));
        }
        Some(Self { refs, ..Self::default() })
    }

    /// The destinations that a dataplane can call. Its own list comes first, then MeshScopes, then `defaults.restrictOutbound`.
    pub(super) fn resolve(view: &MeshView, entry: &DataplaneEntry, shadow: Shadow) -> Self {
        if let Some(own) = &entry.own_backends {
            return own.clone();
        }
        let rules =
            view.policies.rules_for(registry::MESH_SCOPE).map(|kind_rules| kind_rules.rules(&entry.subject, shadow));
        let Some(conf) = rules.and_then(|rules| rules.proxy?.conf.typed::<ScopeConf>().ok()) else {
            let is_missing = view.settings.restricts_outbound;
            return Self { all: !is_missing, is_missing, ..Self::default() };
        };
        let spiffe_ids = match conf.mode {
            Some(ScopeMode::All) => None,
            Some(ScopeMode::Permitted) => list_possible_ids(view, entry),
            Some(ScopeMode::Matched | ScopeMode::Unknown(_)) | None => Some(Vec::new()),
        };
        let Some(spiffe_ids) = spiffe_ids else {
            return Self { all: true, ..Self::default() };
        };
        let refs = distinct(conf.refs.iter().flatten().filter_map(select_for_scope));
        Self { refs, spiffe_ids, ..Self::default() }
    }
}

/// The SPIFFE IDs that a proxy may present; `None` if they are unknown. There can be several, because a proxy keeps its
/// certificate until a more specific MeshIdentity is ready.
fn list_possible_ids(view: &MeshView, entry: &DataplaneEntry) -> Option<Vec<String>> {
    let selecting = view.identities().filter(|identity| mesh_identity::selects(identity, &entry.labels));
    let ids = selecting.map(|identity| mesh_identity::spiffe_id(identity, &entry.labels, &view.settings.zone).ok());
    view.gets_certificate(entry).then(|| ids.collect())?
}

/// The destinations that a MeshScope refers to.
pub(super) fn select_for_scope(reference: &ScopeRef) -> Option<BackendSelector> {
    let kind = destination_kind(reference.kind.as_str())?;
    let section = reference.port.map(|port| port.to_string());
    Some(BackendSelector { kind, labels: reference.labels.clone(), section })
}

fn distinct(selectors: impl Iterator<Item = BackendSelector>) -> Vec<BackendSelector> {
    selectors.collect::<BTreeSet<_>>().into_iter().collect()
}

fn destination_kind(name: &str) -> Option<Kind> {
    registry::by_name(name).filter(|kind| kind.is_destination)
}

/// The destinations that an outbound of a dataplane refers to.
pub(crate) fn select_for_outbound(backend: &OutboundRef, dataplane: &Labels) -> Option<BackendSelector> {
    let kind = destination_kind(&backend.kind)?;
    let section = (backend.port > 0).then(|| backend.port.to_string());
    if !backend.labels.is_empty() {
        return Some(BackendSelector { kind, labels: backend.labels.clone(), section });
    }
    if let Some((name, namespace, port)) = legacy_name(&backend.name) {
        let labels = named(name, Some(namespace));
        return Some(BackendSelector { kind, labels, section: Some(port.to_owned()) });
    }
    let labels = named(&backend.name, dataplane.get(NAMESPACE).map(String::as_str));
    Some(BackendSelector { kind, labels, section })
}

fn select_reachable(backend: &ReachableBackendRef) -> Option<BackendSelector> {
    let kind = destination_kind(&backend.kind)?;
    let section = backend.port.filter(|port| *port > 0).map(|port| port.to_string());
    let labels = if backend.labels.is_empty() {
        named(&backend.name, Some(&backend.namespace).filter(|n| !n.is_empty()).map(String::as_str))
    } else {
        backend.labels.clone()
    };
    Some(BackendSelector { kind, labels, section })
}

fn named(name: &str, namespace: Option<&str>) -> Labels {
    let mut labels = Labels::from([(DISPLAY_NAME.to_owned(), name.to_owned())]);
    if let Some(namespace) = namespace {
        labels.insert(NAMESPACE.to_owned(), namespace.to_owned());
    }
    labels
}

/// The parts of a name of the form `name_namespace_svc_port`.
fn legacy_name(text: &str) -> Option<(&str, &str, &str)> {
    let mut parts = text.split('_');
    let name = parts.next()?;
    let namespace = parts.next()?;
    let svc = parts.next()?;
    let port = parts.next()?;
    (svc == "svc" && parts.next().is_none()).then_some((name, namespace, port))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn reach(networking: serde_json::Value) -> Option<ReachableBackends> {
        let spec: Dataplane = serde_json::from_value(json!({ "networking": networking })).unwrap();
        ReachableBackends::from_dataplane(&spec, &Labels::from([(NAMESPACE.to_owned(), "shop".to_owned())]))
    }

    #[test]
    fn empty_reachable_backends_differ_from_absent_ones() {
        assert!(reach(json!({"transparentProxying": {}})).is_none());
        let none = reach(json!({"transparentProxying": {"reachableBackends": {}}}));
        assert_eq!(none, Some(ReachableBackends::default()));
    }

    #[test]
    fn outbounds_count_before_reachable_backends() {
        let reach = reach(json!({
            "outbound": [{"port": 1, "backendRef": {"kind": "MeshService", "name": "api", "port": 80}}],
            "transparentProxying": {"reachableBackends": {"refs": [{"kind": "MeshService", "name": "db"}]}},
        }));
        let labels = named("api", Some("shop"));
        let api = BackendSelector { kind: registry::MESH_SERVICE, labels, section: Some("80".to_owned()) };
        assert_eq!(reach.unwrap().refs, [api]);
    }

    #[test]
    fn names_of_the_old_form_are_split() {
        let backend = OutboundRef { kind: "MeshService".into(), name: "a_ns_svc_80".into(), ..Default::default() };
        let reference = select_for_outbound(&backend, &Labels::new()).unwrap();
        assert_eq!((reference.labels, reference.section.as_deref()), (named("a", Some("ns")), Some("80")));
    }
}
