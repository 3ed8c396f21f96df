//! What the API needs from the running control plane. Tests and tools serve the API from a store without one.

pub(crate) mod reports;

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use actors::ConnectedProxy;
use model::{Key, Timestamp, Unapplied, UnappliedReason, registry};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::Revision;
use xds::MeshView;

/// The part of the control plane that serves proxies.
pub trait RunningControlPlane: Send + Sync + 'static {
    /// The current view of a mesh and its revision; `None` for an unknown mesh.
    fn view(&self, mesh: &str) -> Option<(Arc<MeshView>, Revision)>;

    /// Which connected proxies a revision affects, and which of them run it. Without a revision: which proxies
    /// run the newest configuration.
    fn propagation(&self, revision: Option<Revision>) -> PropagationStatus;

    /// Waits until every connected proxy that a revision affects has answered, or one has rejected it.
    fn settled(&self, revision: Option<Revision>) -> Pin<Box<dyn Future<Output = ()> + Send>>;

    /// The connected proxies, with what could not be applied to them.
    fn proxies(&self) -> Vec<ConnectedProxy>;

    /// The resources that are not in effect, whichever proxies are connected.
    fn unapplied(&self) -> Vec<Unapplied>;
}

/// The server at which others join: that for proxies in a zone, and that for zones on a global control plane.
pub trait JoinServer: Send + Sync + 'static {
    /// Its certificate chain, and the other CAs that its clients should trust.
    fn certificates_pem(&self) -> String;

    /// The port on which it listens.
    fn port(&self) -> u16;

    /// The addresses or names of this replica for which its certificate is valid, including loopback.
    fn own_hosts(&self) -> Vec<String>;

    /// Whether its certificate is valid for a name or IP address.
    fn is_valid_for(&self, host: &str) -> bool;

    /// A setting, as `key: value`, without which it cannot issue or accept the tokens of members.
    fn missing_setting(&self) -> Option<String>;
}

/// Returns what a component of this process cannot apply now.
pub type UnappliedSource = Arc<dyn Fn() -> Vec<Unapplied> + Send + Sync>;

/// Returns the credentials that a component of this process uses now.
pub type ExpirySource = Arc<dyn Fn() -> Vec<model::Expiry> + Send + Sync>;

/// Something that is not in effect: an item of `GET /faults`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct UnappliedStatus {
    /// The zone; only set by a global control plane.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// Empty for resources of global scope.
    pub mesh: String,
    /// The proxy; empty if it does not depend on one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub dataplane: String,
    /// The cause, for programs.
    pub reason: UnappliedReason,
    /// The policies or other resources that could not be applied. For a rejection by Envoy: those that caused
    /// it, as far as known.
    pub origins: Vec<NamedResource>,
    /// The Envoy resource that was rejected; absent if nothing was sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub envoy_resource: Option<String>,
    /// The cause, for people.
    pub message: String,
    /// When Envoy first rejected the resource on its current connection, in RFC 3339.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub since: Option<Timestamp>,
}

impl UnappliedStatus {
    /// The message, after the proxy that it is about.
    pub fn describe(&self) -> String {
        match self.dataplane.as_str() {
            "" => self.message.clone(),
            proxy => format!("proxy {proxy}: {}", self.message),
        }
    }
}

impl From<&Unapplied> for UnappliedStatus {
    fn from(Unapplied { key, reason, message }: &Unapplied) -> Self {
        Self {
            mesh: key.mesh.to_string(),
            dataplane: if key.kind == registry::DATAPLANE { key.name.to_string() } else { String::new() },
            reason: *reason,
            origins: vec![key.into()],
            message: message.clone(),
            ..Self::default()
        }
    }
}

/// The key of a resource, as the API shows it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct NamedResource {
    #[serde(rename = "type")]
    pub kind: String,
    /// Empty for kinds of global scope.
    pub mesh: String,
    pub name: String,
}

impl From<&Key> for NamedResource {
    fn from(key: &Key) -> Self {
        Self { kind: key.kind.name.to_owned(), mesh: key.mesh.to_string(), name: key.name.to_string() }
    }
}

impl NamedResource {
    /// Its key; `None` if the kind is unknown.
    pub fn key(&self) -> Option<Key> {
        Some(Key::new(registry::by_name(&self.kind)?, &self.mesh, &self.name))
    }

    /// Whether it refers to the resource with this key.
    pub fn is(&self, key: &Key) -> bool {
        self.kind == key.kind.name && self.mesh == *key.mesh && self.name == *key.name
    }
}

/// Which proxies run a revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PropagationStatus {
    /// Whether every mesh has processed the revision. Until then the counts are not final.
    pub folded: bool,
    /// Number of connected proxies that it affects.
    pub concerned: usize,
    /// Number of those that run it.
    pub acknowledged: usize,
    /// Their names, with `proxies=true`. A replica or zone that no longer knows the revision only counts its proxies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub acknowledged_by: Vec<AcknowledgedNames>,
    /// Those that have not answered yet.
    pub pending: Vec<PendingProxyStatus>,
    /// Those that rejected part of their configuration.
    pub rejected: Vec<RejectingProxyStatus>,
}

/// The proxies of one mesh and replica that run a revision, by the names of their Dataplanes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AcknowledgedNames {
    /// Only set by a global control plane.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    pub mesh: String,
    /// Those whose configuration it altered.
    pub altered: Vec<String>,
    /// Those for which that is unknown: they connected later, or the revision is too old.
    pub undetermined: Vec<String>,
}

/// A proxy that has not answered yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PendingProxyStatus {
    /// Its zone; only a global control plane tells it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    pub mesh: String,
    /// Name of its Dataplane.
    pub name: String,
    /// How long it has been pending, in milliseconds.
    pub for_ms: u64,
}

/// A proxy that rejected part of its configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RejectingProxyStatus {
    /// Its zone; only a global control plane tells it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    pub mesh: String,
    /// Name of its Dataplane.
    pub name: String,
    /// Envoy's error message.
    pub message: String,
    /// The policies and other resources that caused it, as far as known.
    pub origins: Vec<NamedResource>,
    /// Whether the causes are known, and the revision wrote none of them. It reached the proxy together with them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub other_cause: bool,
}

impl RunningControlPlane for actors::ControlPlane {
    fn view(&self, mesh: &str) -> Option<(Arc<MeshView>, Revision)> {
        actors::ControlPlane::view(self, mesh)
    }

    fn propagation(&self, revision: Option<Revision>) -> PropagationStatus {
        match revision {
            Some(revision) => actors::ControlPlane::propagation(self, revision).into(),
            None => self.standing().into(),
        }
    }

    fn settled(&self, revision: Option<Revision>) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let control_plane = self.clone();
        Box::pin(async move { actors::ControlPlane::settled(&control_plane, revision).await })
    }

    fn proxies(&self) -> Vec<ConnectedProxy> {
        actors::ControlPlane::proxies(self)
    }

    fn unapplied(&self) -> Vec<Unapplied> {
        actors::ControlPlane::unapplied(self)
    }
}

/// A request to Envoy's admin API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum AdminRequest {
    /// `/config_dump`.
    ConfigDump {
        /// Whether to include endpoints.
        include_eds: bool,
    },
    /// `/stats`.
    Stats {
        /// JSON instead of text.
        json: bool,
        /// Only statistics that were updated at least once.
        used_only: bool,
    },
    /// `/clusters`.
    Clusters {
        /// JSON instead of text.
        json: bool,
    },
}

impl AdminRequest {
    /// Path and query at Envoy's admin API.
    pub fn path(self) -> String {
        match self {
            Self::ConfigDump { include_eds: false } => "/config_dump".to_owned(),
            Self::ConfigDump { include_eds: true } => "/config_dump?include_eds=true".to_owned(),
            Self::Stats { json, used_only } => {
                let parts = [json.then_some("format=json"), used_only.then_some("usedonly=")];
                let query: Vec<_> = parts.into_iter().flatten().collect();
                let mark = if query.is_empty() { "" } else { "?" };
                format!("/stats{mark}{}", query.join("&"))
            }
            Self::Clusters { json: true } => "/clusters?format=json".to_owned(),
            Self::Clusters { json: false } => "/clusters".to_owned(),
        }
    }
}

/// Why Envoy's admin API did not answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EnvoyAdminError {
    #[error("could not reach the admin API of the proxy: {0}")]
    Unreachable(String),
    /// The zone of the proxy cannot be asked, or refuses. The text is shown to the client.
    #[error("{0}")]
    Zone(String),
}

/// The pending response to an [`AdminRequest`].
pub type AdminAnswer = Pin<Box<dyn Future<Output = Result<Vec<u8>, EnvoyAdminError>> + Send>>;

/// Access to Envoy's admin API in a zone.
pub trait EnvoyAdmin: Send + Sync + 'static {
    /// Sends a request to the proxy of a dataplane.
    fn ask(&self, dataplane: &Arc<model::Resource>, request: AdminRequest) -> AdminAnswer;

    /// The same for a path with a small response, for which many proxies are asked at once.
    fn sample(&self, dataplane: &Arc<model::Resource>, path: String) -> AdminAnswer;
}

impl fmt::Debug for dyn RunningControlPlane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RunningControlPlane")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admin_requests_are_envoys_paths() {
        for (request, path) in [
            (AdminRequest::ConfigDump { include_eds: true }, "/config_dump?include_eds=true"),
            (AdminRequest::Stats { json: false, used_only: true }, "/stats?usedonly="),
            (AdminRequest::Stats { json: true, used_only: true }, "/stats?format=json&usedonly="),
            (AdminRequest::Stats { json: false, used_only: false }, "/stats"),
            (AdminRequest::Clusters { json: true }, "/clusters?format=json"),
        ] {
            assert_eq!(request.path(), path);
        }
    }
}
