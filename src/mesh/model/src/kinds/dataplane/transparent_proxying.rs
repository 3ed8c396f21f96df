//! The redirection of a workload's traffic to its proxy, as a Dataplane describes it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::kinds::proto_json::{self, is_default};
use crate::meta::Labels;

/// Redirection of the workload's traffic.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TransparentProxying {
    /// Port to which inbound traffic is redirected.
    #[serde(alias = "redirect_port_inbound", deserialize_with = "proto_json::u32", skip_serializing_if = "is_default")]
    pub redirect_port_inbound: u32,
    /// Port to which outbound traffic is redirected.
    #[serde(
        alias = "redirect_port_outbound",
        deserialize_with = "proto_json::u32",
        skip_serializing_if = "is_default"
    )]
    pub redirect_port_outbound: u32,
    /// Services that are reached by the addresses of their proxies; `*` for all.
    #[serde(alias = "direct_access_services", skip_serializing_if = "Vec::is_empty")]
    pub direct_access_services: Vec<String>,
    /// The only destinations that are configured. If absent, MeshScopes decide.
    #[serde(alias = "reachable_backends")]
    pub reachable_backends: Option<ReachableBackendRefs>,
    /// Ports of a Pod whose traffic bypasses its proxy, so that callers use no mTLS for them; 0 stands for all ports. The
    /// control plane sets this on Kubernetes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub excluded_inbound_ports: Vec<u16>,
    /// Whether outgoing connections reach the proxy only if they go to a destination of the mesh. `kuma-dp join` sets this; it
    /// changes no iptables rules by itself.
    #[serde(skip_serializing_if = "is_default")]
    pub redirect_mesh_only: bool,
    /// Whether incoming connections reach the proxy only on the ports of its inbounds. `kuma-dp join` sets this; it changes no
    /// iptables rules by itself.
    #[serde(skip_serializing_if = "is_default")]
    pub declared_ports_only: bool,
    /// Whether calls to the address and port of another instance in the zone use mTLS. For Pods, they always do.
    #[serde(skip_serializing_if = "is_default")]
    pub secure_instance_addresses: bool,
    /// The state of the iptables rules, if `kuma-dp` watches them. The control plane keeps this current.
    pub state: Option<RedirectState>,
}

impl super::Dataplane {
    /// Has no effect unless `kuma-dp` watches the iptables rules.
    pub fn set_redirect_state(&mut self, state: RedirectState) {
        if let Some(known) = self.networking.as_mut().and_then(|it| it.transparent_proxying.as_mut()?.state.as_mut()) {
            *known = state;
        }
    }
}

/// The state of the iptables rules of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RedirectState {
    /// The machine is joining, and its ports do not lead to the proxy yet. Calls to its address are still in plaintext.
    Pending,
    /// The rules are in place.
    Installed,
    /// The rules are in place, but another program has changed or deleted them in the last hour.
    Repaired,
    /// The rules are in place, but the application still has connections that were opened without them.
    Bypassed,
    /// The rules are missing or unverified, and `kuma-dp` cannot repair them.
    Missing,
}

/// The only destinations that are configured; none when empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ReachableBackendRefs {
    /// The services that the proxy can call. An empty list means none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub refs: Vec<ReachableBackendRef>,
}

/// A reference to a reachable destination.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ReachableBackendRef {
    /// `MeshService`, `MeshExternalService` or `MeshMultiZoneService`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub kind: String,
    /// Removed in Kuma 3.0: use `labels`. Only stored Dataplanes and those of older zones have it.
    #[schemars(skip)]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Removed in Kuma 3.0: use `labels`.
    #[schemars(skip)]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// One port of the service. Default: all ports.
    #[serde(deserialize_with = "proto_json::u32_value")]
    pub port: Option<u32>,
    /// The labels that a service must have.
    #[serde(skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
}
