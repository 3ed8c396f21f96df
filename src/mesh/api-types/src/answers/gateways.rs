//! `_gateways` of a mesh: MeshGateways with their routes, certificates and instances.

use std::collections::BTreeSet;

use model::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::NamedResource;

/// The MeshGateways of a mesh.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GatewaySummaries {
    pub items: Vec<GatewaySummary>,
}

/// One MeshGateway.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GatewaySummary {
    /// The name under which this control plane stores it.
    pub name: String,
    /// Empty for one of the global control plane.
    pub zone: String,
    pub listeners: Vec<GatewayListenerSummary>,
    pub instances: Vec<GatewayInstanceSummary>,
}

/// A listener of a gateway.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GatewayListenerSummary {
    /// Its `sectionName`.
    pub name: String,
    pub port: u16,
    pub protocol: String,
    /// `*` for all names.
    pub hostname: String,
    pub certificates: Vec<GatewayCertificateSummary>,
    pub routes: BTreeSet<GatewayRouteSummary>,
}

/// A certificate of a listener.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GatewayCertificateSummary {
    /// The name of its Secret.
    pub secret: String,
    /// In RFC 3339. Null if the Secret is missing or unusable, or only a zone has it.
    #[schemars(with = "Option<String>")]
    pub expires: Option<Timestamp>,
}

/// A route that serves a hostname of a listener.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct GatewayRouteSummary {
    pub hostname: String,
    pub route: NamedResource,
}

/// A proxy that runs a gateway.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GatewayInstanceSummary {
    /// The name under which this control plane stores its Dataplane.
    pub name: String,
    pub zone: String,
    pub online: bool,
}
