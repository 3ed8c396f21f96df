//! The stored destinations that routes can name, and the references by which proxies find them.
//!
//! A route names an object of the cluster. For a copy from another zone, the name and namespace of that object are not those of the
//! service, so the reference is made of its labels.

use model::kinds::mesh_external_service::MeshExternalService;
use model::kinds::mesh_multi_zone_service::MeshMultiZoneService;
use model::kinds::mesh_service::MeshService;
use model::kinds::protocol::Protocol;
use model::kri::display_name;
use model::labels::{DISPLAY_NAME, NAMESPACE, ORIGIN, ZONE};
use model::registry::{MESH_EXTERNAL_SERVICE, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE};
use model::{Kind, Labels, Resource};
use serde_json::{Value, json};

use crate::annotations::GATEWAY_BACKEND;

/// The kinds of the group `kuma.io` that can be backends.
pub const DESTINATION_KINDS: [Kind; 3] = [MESH_SERVICE, MESH_MULTI_ZONE_SERVICE, MESH_EXTERNAL_SERVICE];

/// The fields of a stored destination that routes read. Its other labels and its status change often, and do not matter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteDestination {
    pub(super) kind: Kind,
    /// The namespace of the object.
    pub(super) namespace: String,
    /// The name of the object.
    pub(super) name: String,
    /// The labels that select it.
    labels: Labels,
    pub(super) ports: Vec<RoutedPort>,
    pub(super) is_only_for_gateways: bool,
    /// Whether proxies resolve its labels to another destination, which has the same display name.
    pub is_hidden: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RoutedPort {
    pub(super) number: u32,
    pub(super) section: String,
    pub(super) protocol: Protocol,
}

impl RouteDestination {
    /// `None` for a resource of another kind, or with an unreadable spec.
    pub fn read(stored: &Resource) -> Option<Self> {
        let (name, namespace) = stored.key.name.rsplit_once('.')?;
        let copy = |key: &str| Some((key.to_owned(), stored.label(key).filter(|value| !value.is_empty())?.to_owned()));
        let place = if stored.is_local() { None } else { copy(ZONE).or_else(|| copy(ORIGIN)) };
        let display_name = (DISPLAY_NAME.to_owned(), display_name(stored).to_owned());
        Some(Self {
            kind: stored.key.kind,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            labels: [display_name].into_iter().chain(copy(NAMESPACE)).chain(place).collect(),
            ports: read_ports(stored)?,
            is_only_for_gateways: stored.label(GATEWAY_BACKEND).is_some(),
            is_hidden: false,
        })
    }

    /// A `backendRef` or `targetRef` without a port.
    pub fn build_reference(&self) -> Value {
        json!({"kind": self.kind.name, "labels": self.labels})
    }

    /// The `backendRef` for a port, which need not exist yet. Each kind names its ports differently.
    pub(super) fn build_port_reference(&self, number: Option<u32>) -> Value {
        let mut reference = self.build_reference();
        let port = self.find_port(number);
        if self.kind == MESH_MULTI_ZONE_SERVICE {
            reference["port"] = port.map(|port| port.number).or(number).unwrap_or_default().into();
        } else if let Some(number) = number.filter(|_| self.kind == MESH_SERVICE) {
            reference["sectionName"] = port.map_or_else(|| number.to_string(), |port| port.section.clone()).into();
        }
        reference
    }

    /// The port with this number, or the only one.
    pub(super) fn find_port(&self, number: Option<u32>) -> Option<&RoutedPort> {
        match (number, self.ports.as_slice()) {
            (Some(number), all) => all.iter().find(|port| port.number == number),
            (None, [only]) => Some(only),
            (None, _) => None,
        }
    }
}

fn read_ports(stored: &Resource) -> Option<Vec<RoutedPort>> {
    let build = |number, section, protocol| RoutedPort { number, section, protocol };
    if let Some(service) = stored.spec::<MeshService>() {
        return Some(service.ports.iter().map(|it| build(it.number(), it.section_name(), it.protocol())).collect());
    }
    if let Some(service) = stored.spec::<MeshMultiZoneService>() {
        return Some(service.ports.iter().map(|it| build(it.number(), it.section_name(), it.protocol())).collect());
    }
    let matched = &stored.spec::<MeshExternalService>()?.matched;
    Some(vec![build(matched.port.try_into().ok()?, matched.port.to_string(), matched.parsed_protocol())])
}
