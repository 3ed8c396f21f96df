//! Dataplane: one proxy, its inbounds, outbounds and listeners.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::proto_json::{self, is_default};
use super::registered::proto;
use crate::codec::{Codec, restore};
use crate::meta::Labels;

mod drain;
mod imported;
mod inbound;
mod listener;
mod presence;
mod probe;
mod probe_request;
mod registration;
mod role;
mod rules;
mod transparent_proxying;

pub use drain::InstanceDrain;
pub use imported::ImportedGrant;
pub use inbound::{Inbound, InboundHealth, InboundRole, InboundState};
pub use listener::{Listener, ListenerState, ListenerType};
pub use presence::{Presence, select_endpoints};
pub use probe::{ExecProbe, GrpcProbe, HttpGetProbe, ListeningProbe, ServiceProbe, TcpProbe};
pub use probe_request::{ProbeMethod, ProbeRequest};
pub use registration::{Registration, registering_token};
pub use role::ProxyRole;
pub use transparent_proxying::{ReachableBackendRef, ReachableBackendRefs, RedirectState, TransparentProxying};

/// Describes one proxy: its address, the ports that it serves, and the services that it calls.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Dataplane {
    /// The addresses and ports of the proxy. Required.
    pub networking: Option<Networking>,
}

impl Dataplane {
    /// How the traffic of its workload is redirected, if the Dataplane describes that.
    pub fn redirection(&self) -> Option<&TransparentProxying> {
        self.networking.as_ref()?.transparent_proxying.as_ref()
    }

    /// Whether connections to addresses outside the mesh bypass the proxy.
    pub fn redirects_mesh_only(&self) -> bool {
        self.redirection().is_some_and(|it| it.redirect_mesh_only)
    }

    /// Whether incoming connections to this port are known to bypass the proxy.
    pub fn is_port_bypassed(&self, port: u16) -> bool {
        let is_declared = || self.inbounds().iter().any(|it| [it.port, it.workload_port()].contains(&port.into()));
        self.redirection().is_some_and(|it| {
            it.excluded_inbound_ports.iter().any(|it| [0, port].contains(it))
                || it.declared_ports_only && !is_declared()
        })
    }

    /// Its own address; empty when there is none.
    pub fn address(&self) -> &str {
        self.networking.as_ref().map_or("", |networking| &networking.address)
    }

    /// Its inbounds.
    pub fn inbounds(&self) -> &[Inbound] {
        self.networking.as_ref().map_or(&[], |networking| &networking.inbound)
    }

    /// Its outbounds.
    pub fn outbounds(&self) -> &[Outbound] {
        self.networking.as_ref().map_or(&[], |networking| &networking.outbound)
    }

    /// Its zone proxy listeners.
    pub fn listeners(&self) -> &[Listener] {
        self.networking.as_ref().map_or(&[], |networking| &networking.listeners)
    }

    /// Whether it has a listener of this type.
    pub fn has_listener(&self, kind: ListenerType) -> bool {
        self.listeners().iter().any(|listener| listener.kind == kind)
    }

    /// Whether it has inbounds or zone proxy listeners.
    pub fn is_callable(&self) -> bool {
        !self.inbounds().is_empty() || self.is_zone_proxy()
    }

    /// Whether it is a zone ingress or a zone egress.
    pub fn is_zone_proxy(&self) -> bool {
        !self.listeners().is_empty()
    }
}

/// What a proxy listens on and calls.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Networking {
    /// The IP address or DNS name at which other proxies reach this one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub address: String,
    /// The ports that the workload serves through the proxy.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub inbound: Vec<Inbound>,
    /// Local ports at which the workload calls services. Not needed with transparent proxying.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outbound: Vec<Outbound>,
    /// Set if iptables rules redirect the traffic of the workload to the proxy.
    #[serde(alias = "transparent_proxying")]
    pub transparent_proxying: Option<TransparentProxying>,
    /// Envoy's admin API.
    pub admin: Option<EnvoyAdminPort>,
    /// Makes the proxy a zone ingress or a zone egress.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<Listener>,
    /// Set while the instance is out of service for maintenance. `kumactl drain instance` sets this. Not in Kuma.
    pub drain: Option<InstanceDrain>,
}

impl Networking {
    /// The address on which an inbound is reached: its own or the proxy's.
    pub fn inbound_address<'a>(&'a self, inbound: &'a Inbound) -> &'a str {
        if inbound.address.is_empty() { &self.address } else { &inbound.address }
    }

    /// The address on which a listener is reached: its own or the proxy's.
    pub fn listener_address<'a>(&'a self, listener: &'a Listener) -> &'a str {
        if listener.address.is_empty() { &self.address } else { &listener.address }
    }

    /// The address on which the workload listens: the service address, else loopback without
    /// transparent proxying, else the address of the inbound.
    pub fn workload_address<'a>(&'a self, inbound: &'a Inbound) -> &'a str {
        if !inbound.service_address.is_empty() {
            &inbound.service_address
        } else if self.transparent_proxying.is_some() {
            self.inbound_address(inbound)
        } else {
            "127.0.0.1"
        }
    }
}

/// A destination with an address of its own.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Outbound {
    /// The local address that the workload calls. Default: `127.0.0.1`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub address: String,
    /// The local port that the workload calls.
    #[serde(deserialize_with = "proto_json::u32", skip_serializing_if = "is_default")]
    pub port: u32,
    /// The service that gets these calls.
    #[serde(alias = "backend_ref")]
    pub backend_ref: Option<OutboundRef>,
}

impl Outbound {
    /// Address on which the workload reaches it.
    pub fn listen_address(&self) -> &str {
        if self.address.is_empty() { "127.0.0.1" } else { &self.address }
    }
}

/// The destination of an outbound.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct OutboundRef {
    /// `MeshService`, `MeshExternalService` or `MeshMultiZoneService`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub kind: String,
    /// The name of the service. Set either this or `labels`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The port of the service.
    #[serde(deserialize_with = "proto_json::u32", skip_serializing_if = "is_default")]
    pub port: u32,
    /// The labels that the service must have.
    #[serde(skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
}

/// Envoy's admin API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct EnvoyAdminPort {
    /// The port of the admin API. If absent, the setting `bootstrapServer.params.adminPort` applies.
    #[serde(deserialize_with = "proto_json::u32", skip_serializing_if = "is_default")]
    pub port: u32,
}

pub(crate) const CODEC: Codec = Codec { restore_status: restore::<Registration>, ..proto::<Dataplane>() };
