//! The inbounds of a Dataplane: the ports of its workload.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::ServiceProbe;
use crate::kinds::int_or_string::IntOrString;
use crate::kinds::proto_json::{self, is_default, proto_enum};
use crate::kinds::protocol::Protocol;

proto_enum! {
    /// Whether an inbound takes traffic.
    pub enum InboundState {
        /// It does.
        #[default]
        Ready = "Ready" 0,
        /// Its workload is not ready.
        NotReady = "NotReady" 1,
        /// It is left out of services.
        Ignored = "Ignored" 2,
    }
}

/// A port of the workload.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Inbound {
    /// The port on which the proxy accepts calls.
    #[serde(deserialize_with = "proto_json::u32", skip_serializing_if = "is_default")]
    pub port: u32,
    /// The port on which the application listens. Default: the value of `port`.
    #[serde(alias = "service_port", deserialize_with = "proto_json::u32", skip_serializing_if = "is_default")]
    pub service_port: u32,
    /// The address of the application. If absent, `127.0.0.1`, or with transparent proxying the inbound's address.
    #[serde(alias = "service_address", skip_serializing_if = "String::is_empty")]
    pub service_address: String,
    /// The address on which the proxy accepts calls. Default: `networking.address`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub address: String,
    /// The health of the application, as reported by a probe or an external system.
    pub health: Option<InboundHealth>,
    /// Lets the proxy check the health of the application.
    #[serde(alias = "service_probe")]
    pub service_probe: Option<ServiceProbe>,
    /// Only a `Ready` inbound gets calls.
    #[serde(skip_serializing_if = "is_default")]
    pub state: InboundState,
    /// The name by which `sectionName` of a policy and `targetPort` of a MeshService refer to the inbound.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// `tcp`, `http`, `http2` or `grpc`. Policies for HTTP have no effect on `tcp`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub protocol: String,
    /// Roles that the application has only at times, such as the primary of a database. Not in Kuma.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<InboundRole>,
}

/// A role of an application. A MeshService whose `targetPort` is its name calls only the instances that have the role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct InboundRole {
    /// The name of the role, such as `primary`.
    pub name: String,
    /// The application has the role while this probe passes.
    pub probe: ServiceProbe,
    /// Whether the probe passes. The control plane sets this.
    #[serde(skip_serializing_if = "is_default")]
    pub active: bool,
}

impl Inbound {
    /// The name by which policies select it: its name, else its port.
    pub fn section_name(&self) -> String {
        if self.name.is_empty() { self.port.to_string() } else { self.name.clone() }
    }

    /// Port of the workload.
    pub fn workload_port(&self) -> u32 {
        if self.service_port == 0 { self.port } else { self.service_port }
    }

    /// Its protocol; unknown text and none at all are [`Protocol::Unknown`].
    pub fn parsed_protocol(&self) -> Protocol {
        Protocol::parse(&self.protocol)
    }

    /// Whether it takes traffic: its state is Ready and its health does not deny it.
    pub fn is_ready(&self) -> bool {
        self.state == InboundState::Ready && self.is_healthy()
    }

    /// Whether its health does not deny it.
    pub fn is_healthy(&self) -> bool {
        self.health.as_ref().is_none_or(|health| health.ready)
    }

    /// Whether the target port of a service refers to the inbound: by its port, its name, or the name of one of its roles.
    pub fn is_target_port(&self, target: &IntOrString) -> bool {
        match target {
            IntOrString::Int(port) => u32::try_from(*port) == Ok(self.port),
            IntOrString::Text(name) => *name == self.name || self.roles.iter().any(|role| role.name == *name),
        }
    }

    /// Whether the inbound currently takes the calls for this target port.
    pub fn is_ready_for(&self, target: &IntOrString) -> bool {
        self.is_ready() && self.is_target_port(target) && !self.lacks_role(target)
    }

    /// Whether the target port names a role that the application does not have at the moment.
    pub fn lacks_role(&self, target: &IntOrString) -> bool {
        self.roles.iter().any(|role| !role.active && matches!(target, IntOrString::Text(name) if *name == role.name))
    }
}

/// Health of an inbound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct InboundHealth {
    /// Whether the workload is ready.
    #[serde(skip_serializing_if = "is_default")]
    pub ready: bool,
}
