//! `GET /faults`, and `_faults` of a resource: what is not in effect.

use model::{Fault, FaultReason, Key, Timestamp, registry};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{CredentialGroup, UnreachablePeer};

/// What is not in effect: the body of `GET /faults`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct UnappliedList {
    /// The number of `items`.
    pub total: usize,
    /// The errors.
    pub items: Vec<UnappliedStatus>,
    /// The faults that may be intended. See [`FaultReason::is_warning`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<UnappliedStatus>,
    /// Replicas and zones that did not answer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknown: Vec<UnreachablePeer>,
    /// Replicas that answered. Only control planes exchange this, for `GET /check`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(skip)]
    pub replicas: Vec<ReplicaHealth>,
}

impl UnappliedList {
    /// Whether all replicas and zones answered.
    pub fn is_complete(&self) -> bool {
        self.unknown.is_empty()
    }

    /// Adds the list of another replica or zone.
    pub fn append(&mut self, other: Self) {
        self.items.extend(other.items);
        self.warnings.extend(other.warnings);
        self.unknown.extend(other.unknown);
        self.replicas.extend(other.replicas);
        self.total = self.items.len();
    }

    /// Filters the errors and the warnings.
    pub fn retain(&mut self, keeps: impl Fn(&UnappliedStatus) -> bool) {
        self.items.retain(&keeps);
        self.warnings.retain(&keeps);
        self.total = self.items.len();
    }

    /// The errors and the warnings.
    pub fn all_mut(&mut self) -> impl Iterator<Item = &mut UnappliedStatus> {
        self.items.iter_mut().chain(&mut self.warnings)
    }
}

/// What a replica says about itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaHealth {
    /// Only set by a global control plane.
    #[serde(skip)]
    pub zone: String,
    pub instance: String,
    pub release: String,
    /// Its clock, in seconds.
    pub unix_time: i64,
    /// Without Raft, only the leader knows.
    pub knows_leader: bool,
    /// The voters of its Raft group; 0 with other stores.
    pub voters: usize,
    /// Its ID and address, if it is another replica of this control plane.
    #[serde(skip)]
    pub peer: Option<(u64, String)>,
    /// The tokens and certificates that it uses or has seen, with their expiry.
    #[serde(default)]
    pub credentials: Vec<CredentialGroup>,
    /// See [`crate::GroupStatus::problem`].
    pub problem: Option<String>,
    /// `None` with stores other than Raft.
    pub disk: Option<DiskSpace>,
    /// The names that tell its [`model::registry::peer_schema::PeerSchema`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub features: Vec<String>,
}

impl ReplicaHealth {
    /// Why a healthy replica of a Raft group does not count.
    pub const NO_LEADER: &str = "it knows no leader";

    /// Why it does not count as redundancy; `None` if it works.
    pub fn describe_problem(&self) -> Option<&str> {
        self.problem.as_deref().or((self.voters > 0 && !self.knows_leader).then_some(Self::NO_LEADER))
    }
}

/// The file system of a data directory.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DiskSpace {
    /// Without what is reserved for root.
    pub available_bytes: u64,
    pub size_bytes: u64,
}

/// Something that is not in effect: an item of `GET /faults`.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UnappliedStatus {
    /// The zone; only set by a global control plane.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// Empty for resources of global scope.
    pub mesh: String,
    /// The proxy; empty if it does not depend on one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub dataplane: String,
    /// The cause, for programs.
    pub reason: FaultReason,
    /// The policies or other resources that could not be applied. For a rejection by Envoy: those that caused
    /// it, as far as known.
    pub origins: Vec<NamedResource>,
    /// The Envoy resource that was rejected; absent if nothing was sent.
    pub envoy_resource: Option<String>,
    /// The cause, for people.
    pub message: String,
    /// When Envoy first rejected the resource on its current connection, in RFC 3339.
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

impl From<&Fault> for UnappliedStatus {
    fn from(Fault { key, reason, message }: &Fault) -> Self {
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
