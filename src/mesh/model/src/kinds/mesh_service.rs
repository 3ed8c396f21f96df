//! MeshService: a destination inside the mesh, and the dataplanes behind it.

mod capacity;
mod endpoints;
mod protocol_change;
mod without_sidecar;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

pub use self::capacity::ServiceCapacity;
pub use self::endpoints::{EndpointState, PodEndpoint, ServiceEndpoints};
pub use self::protocol_change::ProtocolChange;
use super::destination::{Address, HostnameGeneratorStatus, Vip};
use super::destination_ports;
use super::int_or_string::IntOrString;
use super::proto_json::is_default;
use super::protocol::Protocol;
use super::registered::{SpecType, with_status};
use super::selector::LabelSelector;
use super::text_enum::text_enum;
use crate::codec::Codec;
use crate::codec::Document;
use crate::labels;
use crate::registry;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// The value of `kuma.io/managed-by` on services that are generated from the Dataplanes of a Universal zone.
pub const GENERATOR: &str = "meshservice-generator";

/// Whether the control plane of this zone has generated a service from its Dataplanes.
pub fn is_generated(service: &crate::Resource) -> bool {
    service.is_local() && service.label(labels::MANAGED_BY) == Some(GENERATOR)
}

text_enum! {
    /// Whether a service has a healthy endpoint.
    pub enum ServiceState {
        /// At least one.
        Available = "Available",
        /// None.
        Unavailable = "Unavailable",
    }
}

#[allow(clippy::derivable_impls, reason = "the enum is made by a macro that other enums share, most without a default")]
impl Default for ServiceState {
    fn default() -> Self {
        Self::Unavailable
    }
}

/// A service in the mesh, and the proxies that get its calls. The control plane usually generates it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshService {
    /// Whether the service has a healthy endpoint. The control plane sets this.
    #[schemars(extend("default" = "Unavailable"))]
    pub state: ServiceState,
    /// The Dataplanes that get its calls.
    pub selector: MeshServiceSelector,
    /// The ports that workloads call.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<MeshServicePort>,
    /// The identities that callers accept from its proxies. The control plane sets this.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "null_as_empty")]
    pub identities: Vec<ServiceIdentity>,
    /// The IP addresses of instances that have no proxy yet. Callers in this zone reach them at the `targetPort`, without mTLS and
    /// permissions. An address is skipped while a Dataplane has it. Only for Universal zones. Not in Kuma.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub instances_without_sidecar: Vec<String>,
}

fn null_as_empty<'de, D: serde::Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Vec<T>, D::Error> {
    Ok(Option::<Vec<T>>::deserialize(deserializer)?.unwrap_or_default())
}

impl MeshService {
    /// The port with this name or number.
    pub fn find_port(&self, section: &str) -> Option<&MeshServicePort> {
        self.ports.iter().find(|port| port.section_name() == section)
    }

    /// The port with this number.
    pub fn port_by_number(&self, number: u32) -> Option<&MeshServicePort> {
        self.ports.iter().find(|port| port.number() == number)
    }
}

/// The dataplanes behind a service; no selector means none.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshServiceSelector {
    /// One dataplane by name.
    pub dataplane_ref: Option<DataplaneRef>,
    /// Dataplanes by label.
    pub dataplane_labels: Option<LabelSelector>,
}

/// A dataplane of the same mesh.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DataplaneRef {
    /// The name of the Dataplane; on Kubernetes `pod.namespace`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
}

/// A port of a service.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["port"]))]
pub struct MeshServicePort {
    /// The name by which `sectionName` of a policy refers to the port.
    pub name: Option<String>,
    /// The port number.
    pub port: i32,
    /// The port or name of the inbound that gets the calls, or the name of one of its roles. Without it, no inbound does.
    pub target_port: Option<IntOrString>,
    /// `tcp`, `http`, `http2` or `grpc`. Policies for HTTP have no effect on `tcp`.
    #[serde(skip_serializing_if = "is_default")]
    #[schemars(extend("default" = "tcp"))]
    pub app_protocol: String,
}

impl MeshServicePort {
    /// The name in identifiers: its name, else its number.
    pub fn section_name(&self) -> String {
        section_name(self.name.as_deref(), self.port)
    }

    /// Its number; 0 when it is out of range.
    pub fn number(&self) -> u32 {
        u32::try_from(self.port).unwrap_or(0)
    }

    /// Its protocol.
    pub fn protocol(&self) -> Protocol {
        Protocol::parse(&self.app_protocol)
    }
}

/// The name of a port in identifiers: its name, else its number.
pub(crate) fn section_name(name: Option<&str>, number: i32) -> String {
    match name {
        Some(name) if !name.is_empty() => name.to_owned(),
        _ => number.to_string(),
    }
}

text_enum! {
    /// Types of identities.
    pub enum ServiceIdentityType {
        /// A SPIFFE ID.
        SpiffeId = "SpiffeID",
    }
}

/// Who a dataplane of a service is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceIdentity {
    /// The type of the identity.
    #[serde(rename = "type")]
    pub kind: ServiceIdentityType,
    /// The SPIFFE ID.
    pub value: String,
}

/// Status of a MeshService.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshServiceStatus {
    /// The DNS names of the service.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<Address>,
    /// The virtual IP addresses of the service.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub vips: Vec<Vip>,
    /// Whether all of its proxies accept mTLS.
    pub tls: MeshServiceTls,
    /// The result of each HostnameGenerator that selects the service.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hostname_generators: Vec<HostnameGeneratorStatus>,
    /// The numbers of its proxies, by state.
    pub dataplane_proxies: DataplaneProxies,
    /// The endpoints of its Kubernetes Service, and the ports whose protocol is changing. Not in Kuma.
    pub endpoints: Option<ServiceEndpoints>,
    /// The ready and expected instances of the service, if it is part of a MeshMultiZoneService. Not in Kuma.
    pub capacity: Option<ServiceCapacity>,
    /// The capacity that other zones know. It follows lasting changes only. Not in Kuma.
    pub published_capacity: Option<ServiceCapacity>,
}

text_enum! {
    /// Whether mTLS can be used.
    pub enum TlsStatus {
        /// By all.
        Ready = "Ready",
        /// Not by all.
        NotReady = "NotReady",
    }
}

/// Whether mTLS can be used.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MeshServiceTls {
    /// Callers use mTLS once this is `Ready`. Absent before the first evaluation.
    pub status: Option<TlsStatus>,
}

/// Numbers of dataplanes behind a service; zeros are left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DataplaneProxies {
    /// The number of proxies that are connected to the control plane.
    #[serde(skip_serializing_if = "is_default")]
    pub connected: u32,
    /// The number of proxies on which every port of the service is ready.
    #[serde(skip_serializing_if = "is_default")]
    pub healthy: u32,
    /// The total number.
    #[serde(skip_serializing_if = "is_default")]
    pub total: u32,
}

impl SpecType for MeshService {
    derive_schema!(MeshService);

    fn check(&self, violations: &mut Violations) {
        let names = self.ports.iter().map(|port| port.name.as_deref().unwrap_or_default());
        destination_ports::check(violations, "spec.ports", names);
        for (i, port) in self.ports.iter().enumerate() {
            if !port.app_protocol.is_empty() && port.protocol() != port.protocol().to_service_protocol() {
                violations.add(format!("spec.ports[{i}].appProtocol"), APP_PROTOCOL);
            }
        }
        if self.selector.dataplane_ref.is_some() && self.selector.dataplane_labels.is_some() {
            violations.add("spec.selector", "must specify only one of: dataplaneRef or dataplaneLabels");
        }
        self.check_instances_without_sidecar(violations);
    }

    fn warnings(&self, document: &Document<'_>) -> Vec<String> {
        let mut warnings = destination_ports::warnings(registry::MESH_SERVICE, document);
        if self.selector.dataplane_ref.is_some() || self.selector.dataplane_labels.is_some() {
            let unserved = self.ports.iter().enumerate().filter(|(_, port)| port.target_port.is_none());
            warnings.extend(unserved.map(|(i, MeshServicePort { port, .. })| {
                format!("spec.ports[{i}].targetPort is missing, so no instance gets the calls to port {port}: set it to the port of the inbound")
            }));
            return warnings;
        }
        let display_name = document.labels.get(labels::DISPLAY_NAME).map_or(document.name, String::as_str);
        warnings.insert(
            0,
            format!(
                "MeshService resource '{display_name}' has no selector, so it matches no data plane proxies. \
             Set 'spec.selector.dataplaneRef' or 'spec.selector.dataplaneLabels'. \
             The 'spec.selector.dataplaneTags' selector was removed, migrate it to 'dataplaneLabels'."
            ),
        );
        warnings
    }
}

pub(crate) const APP_PROTOCOL: &str = "appProtocol must be one of: grpc, http, http2, tcp";

pub(crate) const CODEC: Codec = with_status::<MeshService, MeshServiceStatus>();
