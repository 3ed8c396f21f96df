//! MeshMultiZoneService: MeshServices of several zones under one name.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::conditions::Condition;
use super::destination::{Address, HostnameGeneratorStatus, Vip};
use super::destination_ports;
use super::mesh_service::APP_PROTOCOL;
use super::mesh_service::section_name;
use super::protocol::Protocol;
use super::registered::{SpecType, with_status};
use super::rules::MUST_NOT_BE_EMPTY;
use super::selector::LabelSelector;
use crate::codec::{Codec, Document};
use crate::registry;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// Combines MeshServices of several zones under one name, with failover between them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct MeshMultiZoneService {
    /// The MeshServices that get its calls.
    pub selector: MultiZoneSelector,
    /// The ports that workloads call.
    #[schemars(length(min = 1))]
    pub ports: Vec<MultiZonePort>,
}

impl MeshMultiZoneService {
    /// The port with this name or number.
    pub fn find_port(&self, section: &str) -> Option<&MultiZonePort> {
        self.ports.iter().find(|port| port.section_name() == section)
    }

    /// The port with this number.
    pub fn port_by_number(&self, number: u32) -> Option<&MultiZonePort> {
        self.ports.iter().find(|port| port.number() == number)
    }
}

/// The services behind a MeshMultiZoneService.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct MultiZoneSelector {
    /// MeshServices by label.
    pub mesh_service: LabelSelector,
}

/// A port of a MeshMultiZoneService.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["port"]))]
pub struct MultiZonePort {
    /// The name by which `sectionName` of a policy refers to the port.
    pub name: Option<String>,
    /// The port number. The MeshServices must have the same port.
    pub port: i32,
    /// `tcp`, `http`, `http2` or `grpc`. Policies for HTTP have no effect on `tcp`.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schemars(extend("default" = "tcp"))]
    pub app_protocol: String,
}

impl MultiZonePort {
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

/// Status of a MeshMultiZoneService.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshMultiZoneServiceStatus {
    /// The DNS names of the service.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<Address>,
    /// The virtual IP addresses of the service.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub vips: Vec<Vip>,
    /// The services behind it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub mesh_services: Vec<MatchedMeshService>,
    /// The result of each HostnameGenerator that selects the service.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hostname_generators: Vec<HostnameGeneratorStatus>,
    /// Whether services were found.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// A service behind a MeshMultiZoneService.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MatchedMeshService {
    /// Its display name.
    pub name: String,
    /// Its Kubernetes namespace.
    pub namespace: String,
    /// Its zone.
    pub zone: String,
    /// Its mesh.
    pub mesh: String,
}

impl SpecType for MeshMultiZoneService {
    derive_schema!(MeshMultiZoneService);

    fn check(&self, violations: &mut Violations) {
        if self.selector.mesh_service.is_empty() {
            violations.add("spec.selector.meshService.matchLabels", "cannot be empty");
        }
        if self.ports.is_empty() {
            violations.add("spec.ports", "cannot be empty");
        }
        let names = self.ports.iter().map(|port| port.name.as_deref().unwrap_or_default());
        destination_ports::check(violations, "spec.ports", names);
        for (i, port) in self.ports.iter().enumerate() {
            if port.name.as_deref() == Some("") {
                violations.add(format!("spec.ports[{i}].name"), MUST_NOT_BE_EMPTY);
            }
            if !["grpc", "http", "http2", "tcp"].contains(&port.app_protocol.as_str()) {
                violations.add(format!("spec.ports[{i}].appProtocol"), APP_PROTOCOL);
            }
        }
    }

    fn warnings(&self, document: &Document<'_>) -> Vec<String> {
        destination_ports::warnings(registry::MESH_MULTI_ZONE_SERVICE, document)
    }
}

pub(crate) const CODEC: Codec = with_status::<MeshMultiZoneService, MeshMultiZoneServiceStatus>();
