//! The destinations that a dataplane can call, according to its spec.

use std::collections::BTreeSet;

use model::kinds::dataplane::{Dataplane, OutboundRef, ReachableBackendRef};
use model::{Kind, Labels, registry};

use super::MeshView;
use super::destinations::{Destination, Port};

/// Label with the display name of a resource.
const DISPLAY_NAME: &str = "kuma.io/display-name";
/// Label with the Kubernetes namespace of a resource.
const NAMESPACE: &str = "k8s.kuma.io/namespace";

/// Selects destinations of a kind by labels.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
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

impl MeshView {
    /// All destinations with the labels of a selector, ordered by key.
    pub fn selected_by(&self, selector: &BackendSelector) -> impl Iterator<Item = &Destination> {
        let selected = self.policies().destinations().select(selector.kind, &selector.labels);
        selected.into_iter().filter_map(|found| self.destination(&found.kri)).map(AsRef::as_ref)
    }
}

/// The destinations that a dataplane can call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReachableBackends {
    /// Whether it can call all of them. This needs a transparent proxy, or a proxy that binds all
    /// outbounds.
    pub all: bool,
    /// The selected destinations.
    pub refs: Vec<BackendSelector>,
}

impl ReachableBackends {
    /// The destinations that a dataplane with these labels can call.
    pub(super) fn of(spec: &Dataplane, labels: &Labels) -> Self {
        let Some(networking) = &spec.networking else { return Self::default() };
        let outbounds = networking.outbound.iter().filter_map(|outbound| outbound.backend_ref.as_ref());
        let outbounds = distinct(outbounds.filter_map(|backend| of_outbound(backend, labels)));
        let Some(redirection) = &networking.transparent_proxying else {
            return Self { all: true, refs: outbounds };
        };
        if !outbounds.is_empty() {
            return Self { all: false, refs: outbounds };
        }
        match &redirection.reachable_backends {
            None => Self { all: true, refs: Vec::new() },
            Some(reachable) => Self { all: false, refs: distinct(reachable.refs.iter().filter_map(of_reachable)) },
        }
    }
}

fn distinct(selectors: impl Iterator<Item = BackendSelector>) -> Vec<BackendSelector> {
    selectors.collect::<BTreeSet<_>>().into_iter().collect()
}

fn destination_kind(name: &str) -> Option<Kind> {
    registry::by_name(name).filter(|kind| kind.is_destination)
}

/// The destinations that an outbound of a dataplane refers to.
pub(crate) fn of_outbound(backend: &OutboundRef, dataplane: &Labels) -> Option<BackendSelector> {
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

fn of_reachable(backend: &ReachableBackendRef) -> Option<BackendSelector> {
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
    let (name, namespace, svc, port) = (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
    (svc == "svc" && parts.next().is_none()).then_some((name, namespace, port))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn reach(networking: serde_json::Value) -> ReachableBackends {
        let spec: Dataplane = serde_json::from_value(json!({ "networking": networking })).unwrap();
        ReachableBackends::of(&spec, &Labels::from([(NAMESPACE.to_owned(), "shop".to_owned())]))
    }

    #[test]
    fn absent_reachable_backends_mean_all_and_empty_ones_none() {
        assert!(reach(json!({"transparentProxying": {}})).all);
        let none = reach(json!({"transparentProxying": {"reachableBackends": {}}}));
        assert_eq!(none, ReachableBackends::default());
    }

    #[test]
    fn outbounds_count_before_reachable_backends() {
        let reach = reach(json!({
            "outbound": [{"port": 1, "backendRef": {"kind": "MeshService", "name": "api", "port": 80}}],
            "transparentProxying": {"reachableBackends": {"refs": [{"kind": "MeshService", "name": "db"}]}},
        }));
        let labels = named("api", Some("shop"));
        let api = BackendSelector { kind: registry::MESH_SERVICE, labels, section: Some("80".to_owned()) };
        assert_eq!(reach, ReachableBackends { all: false, refs: vec![api] });
    }

    #[test]
    fn names_of_the_old_form_are_split() {
        let backend = OutboundRef { kind: "MeshService".into(), name: "a_ns_svc_80".into(), ..Default::default() };
        let reference = of_outbound(&backend, &Labels::new()).unwrap();
        assert_eq!((reference.labels, reference.section.as_deref()), (named("a", Some("ns")), Some("80")));
    }
}
