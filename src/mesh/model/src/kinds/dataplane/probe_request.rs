//! The requests with which Envoy asks `kuma-dp` for a check that Envoy cannot make itself. The control plane configures them as
//! HTTP health checks of the readiness port, so their results reach it like those of a TCP probe. A check passes with status 200.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::{Inbound, ServiceProbe};

/// The methods of a [`ServiceProbe`] that `kuma-dp` implements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProbeMethod {
    /// See [`super::ListeningProbe`].
    Listening,
    /// See [`super::HttpGetProbe`].
    Http,
    /// See [`super::GrpcProbe`].
    Grpc,
    /// See [`super::ExecProbe`]. `kuma-dp` finds the command in its own Dataplane.
    Exec,
}

/// The query of a request for one probe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeRequest {
    /// How to check.
    pub method: ProbeMethod,
    /// The port of the inbound.
    pub inbound: u32,
    /// The role that the probe decides; `None` if it decides the health of the inbound.
    pub role: Option<String>,
    /// The socket of the application that is checked.
    pub address: SocketAddr,
    /// The HTTP path, or the gRPC service.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub resource: String,
}

impl ProbeRequest {
    /// The path of these requests.
    pub const PATH: &str = "/probe";
    /// The path of a check that passes while the iptables rules are missing. Envoy reports a check as failed until it has run,
    /// so a passed check has to stand for the fault.
    pub const RULES_MISSING_PATH: &str = "/probe/rules-missing";
    /// The path of a check that passes while the application has connections from other machines that bypass the proxy.
    pub const RULES_BYPASSED_PATH: &str = "/probe/rules-bypassed";
    /// The path of a check that passes for an hour after `kuma-dp` has repaired the iptables rules.
    pub const RULES_REPAIRED_PATH: &str = "/probe/rules-repaired";
    /// The path of a check that passes while the iptables rules lead to Envoy.
    pub const RULES_INSTALLED_PATH: &str = "/probe/rules-installed";

    /// The request for a probe of an inbound; `None` for a TCP probe, which Envoy runs.
    pub fn new(probe: &ServiceProbe, inbound: &Inbound, role: Option<&str>, address: SocketAddr) -> Option<Self> {
        let (method, resource) = match probe {
            ServiceProbe { listening: Some(_), .. } => (ProbeMethod::Listening, ""),
            ServiceProbe { exec: Some(_), .. } => (ProbeMethod::Exec, ""),
            ServiceProbe { http: Some(http), .. } => (ProbeMethod::Http, &*http.path),
            ServiceProbe { grpc: Some(grpc), .. } => (ProbeMethod::Grpc, &*grpc.service),
            _ => return None,
        };
        Some(Self {
            method,
            inbound: inbound.port,
            role: role.map(str::to_owned),
            address,
            resource: resource.to_owned(),
        })
    }

    /// The path with the query.
    pub fn encode(&self) -> String {
        format!("{}?{}", Self::PATH, serde_urlencoded::to_string(self).unwrap_or_default())
    }

    /// Reads the query; `None` if it is invalid.
    pub fn decode(query: &str) -> Option<Self> {
        serde_urlencoded::from_str(query).ok()
    }
}
