//! The listeners of a zone proxy.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::kinds::mesh_zone_address::MeshZoneAddress;
use crate::kinds::proto_json::{self, is_default, proto_enum};

proto_enum! {
    /// What a listener of a zone proxy does.
    pub enum ListenerType {
        /// Not said, which is an error.
        #[default]
        Unspecified = "Unspecified" 0,
        /// Takes traffic of other zones.
        ZoneIngress = "ZoneIngress" 1,
        /// Sends traffic to other zones and out of the mesh.
        ZoneEgress = "ZoneEgress" 2,
    }
}

proto_enum! {
    /// Whether a listener takes traffic.
    pub enum ListenerState {
        /// It does.
        #[default]
        Ready = "Ready" 0,
        /// It does not.
        NotReady = "NotReady" 1,
    }
}

/// A listener of a zone proxy.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Listener {
    /// `ZoneIngress` accepts calls from other zones. `ZoneEgress` forwards calls to external services.
    #[serde(rename = "type", skip_serializing_if = "is_default")]
    pub kind: ListenerType,
    /// The address on which the proxy listens.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub address: String,
    /// The port on which the proxy listens.
    #[serde(deserialize_with = "proto_json::u32", skip_serializing_if = "is_default")]
    pub port: u32,
    /// The name by which `sectionName` of a policy refers to the listener.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Only a `Ready` listener gets calls.
    #[serde(skip_serializing_if = "is_default")]
    pub state: ListenerState,
    /// Where other zones reach this zone ingress. A Universal zone publishes it as a MeshZoneAddress. Not in Kuma.
    pub advertised: Option<MeshZoneAddress>,
}

impl Listener {
    /// The name by which policies select it: its name, else its port.
    pub fn section_name(&self) -> String {
        if self.name.is_empty() { self.port.to_string() } else { self.name.clone() }
    }
}
