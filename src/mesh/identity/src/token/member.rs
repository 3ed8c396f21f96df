//! The records of members: machines and zones that have joined with a join token.
//!
//! All tokens of a member have the same id (`jti`), and are valid only while its record exists. So one deletion revokes all of
//! them, and no list grows when machines come and go. A record is a Config, and contains nothing secret.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use model::kinds::config::Record;
use model::registry::CONFIG;
use model::{Change, Key, Resource, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::jwt::Unverified;
use super::platform::PlatformIdentity;

const PREFIX: &str = "joined-";
const HASH_BYTES: usize = 16;

/// The first 128 bits of the SHA-256 hash, in hexadecimal.
pub fn short_hash(bytes: impl AsRef<[u8]>) -> String {
    let hash = digest(&SHA256, bytes.as_ref());
    hash.as_ref().iter().take(HASH_BYTES).map(|byte| format!("{byte:02x}")).collect()
}

/// What the holder of a join token may become.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum JoinGrant {
    /// The control plane of a zone.
    Zone { zone: String },
    /// An instance of a workload.
    Workload {
        mesh: String,
        workload: String,
        /// The labels of its Dataplane, besides the reserved ones. A label with a value is required. A label without a value is
        /// optional, and the machine chooses the value.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        labels: BTreeMap<String, Option<String>>,
    },
    /// A zone ingress.
    ZoneIngress {
        mesh: String,
        /// Whether it runs an ingress replica, unless it joins with `--no-replica`. A zone with Raft sets this in every token.
        #[serde(default)]
        replica: bool,
    },
    /// A zone egress.
    ZoneEgress { mesh: String },
    /// An instance of a MeshGateway. Its workload has the same name.
    Gateway { mesh: String, gateway: String },
}

impl JoinGrant {
    /// The mesh of the proxy; empty for a zone.
    pub fn mesh(&self) -> &str {
        match self {
            Self::Zone { .. } => "",
            Self::Workload { mesh, .. }
            | Self::ZoneIngress { mesh, .. }
            | Self::ZoneEgress { mesh }
            | Self::Gateway { mesh, .. } => mesh,
        }
    }

    /// The label `kuma.io/workload` of the proxy; empty for a zone.
    pub fn workload(&self) -> &str {
        match self {
            Self::Zone { .. } => "",
            Self::Workload { workload, .. } => workload,
            Self::Gateway { gateway, .. } => gateway,
            Self::ZoneIngress { .. } => "zone-ingress",
            Self::ZoneEgress { .. } => "zone-egress",
        }
    }

    /// The labels that the proxy must have, and those without a value, which it may choose. Empty unless this is a workload.
    pub fn labels(&self) -> &BTreeMap<String, Option<String>> {
        static NONE: BTreeMap<String, Option<String>> = BTreeMap::new();
        if let Self::Workload { labels, .. } = self { labels } else { &NONE }
    }

    /// Whether two grants differ at most in their labels, or in the replica of an ingress.
    pub fn has_same_purpose(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Workload { .. }, Self::Workload { .. }) | (Self::ZoneIngress { .. }, Self::ZoneIngress { .. }) => {
                self.mesh() == other.mesh() && self.workload() == other.workload()
            }
            _ => self == other,
        }
    }

    /// The program whose command `join` takes such a token.
    pub fn program(&self) -> &'static str {
        if self.zone().is_some() { "kuma-cp" } else { "kuma-dp" }
    }

    /// The name of the MeshGateway; `None` for other roles.
    pub fn gateway(&self) -> Option<&str> {
        if let Self::Gateway { gateway, .. } = self { Some(gateway) } else { None }
    }

    /// The name of the zone; `None` for a proxy.
    pub fn zone(&self) -> Option<&str> {
        if let Self::Zone { zone } = self { Some(zone) } else { None }
    }
}

impl fmt::Display for JoinGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Zone { zone } => write!(f, "zone {zone:?}"),
            Self::Workload { mesh, workload, .. } => write!(f, "workload {workload:?} of mesh {mesh:?}"),
            Self::ZoneIngress { mesh, .. } => write!(f, "a zone ingress of mesh {mesh:?}"),
            Self::Gateway { mesh, gateway } => write!(f, "gateway {gateway:?} of mesh {mesh:?}"),
            Self::ZoneEgress { mesh } => write!(f, "a zone egress of mesh {mesh:?}"),
        }
    }
}

/// The record of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct JoinedMember {
    /// The name of its Dataplane or zone.
    pub name: String,
    pub grant: JoinGrant,
    /// The `jti` of all its tokens: the name of the record, a dot, and a random part.
    pub token_id: String,
    /// The id of the join token that it used.
    pub join_token_id: String,
    /// The hash of the secret that it chose.
    pub secret_hash: String,
    /// How long each of its tokens is valid, in seconds.
    pub lifetime_s: u32,
    /// The expiry of the newest token that it is known to have.
    pub expires: Timestamp,
    /// Whether it learns the addresses of new replicas. It does not if the operator has chosen its addresses.
    pub follows_replicas: bool,
    /// When it joined, or returned after a restore. Release 0.1.0 recorded neither this nor the following fields.
    pub joined: Option<Timestamp>,
    /// The source address of its join request.
    pub address: Option<IpAddr>,
    pub serial: Option<MemberSerial>,
    /// Set if it has joined with a token of its platform.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platform: Option<PlatformIdentity>,
    /// The users who have issued its join token, directly or through their user tokens. Recorded since release 0.3.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub invited_by: Vec<String>,
}

/// The serial number of a membership. A store that has not counted it is older than the member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberSerial {
    /// The id of the ledger that has counted it.
    pub ledger: String,
    /// The id of the process that has admitted the member.
    pub series: String,
    /// Counts from 1 in each series.
    pub number: u32,
}

/// The claims of a member's token: those of a dataplane or zone token, and a copy of its record.
#[derive(Debug, Serialize)]
pub struct MemberClaims<'a, C> {
    #[serde(flatten)]
    pub claims: C,
    pub member: &'a JoinedMember,
}

impl JoinedMember {
    /// The record of a member. `mesh` is empty for a zone.
    pub fn record(mesh: &str, name: &str) -> Record<Self> {
        Record::named(format!("{PREFIX}{}", short_hash(format!("{mesh}/{name}"))))
    }

    /// The key of [`Self::record`].
    pub fn key(mesh: &str, name: &str) -> Key {
        Self::record(mesh, name).key()
    }

    /// Whether the key is that of a record.
    pub fn is_key(key: &Key) -> bool {
        key.kind == CONFIG && key.name.strip_prefix(PREFIX).is_some_and(|hash| hash.len() == 2 * HASH_BYTES)
    }

    /// An id for the tokens of a new member with this key.
    pub fn new_token_id(key: &Key) -> String {
        format!("{}.{}", key.name, Uuid::new_v4().simple())
    }

    /// The record on which tokens with this id depend; `None` if they were not issued to a member.
    pub fn key_of_token(id: &str) -> Option<Key> {
        Some(Key::global(CONFIG, id.split_once('.')?.0)).filter(Self::is_key)
    }

    /// The member whose tokens have this id, unless it was revoked.
    pub fn find_by_token<'a>(id: &str, get: impl FnOnce(&Key) -> Option<&'a Arc<Resource>>) -> Option<Self> {
        Self::read(get(&Self::key_of_token(id)?)?).filter(|member| member.token_id == id)
    }

    /// The record in a resource; `None` if it is another resource.
    pub fn read(resource: &Resource) -> Option<Self> {
        Self::is_key(&resource.key).then_some(resource).and_then(Record::<Self>::parse)
    }

    /// The copy of the record in a token, see [`MemberClaims`]. It is not verified.
    pub fn read_claim(token: &str) -> Option<Self> {
        Self::deserialize(Unverified::parse(token).ok()?.claim("member")?).ok()
    }

    /// Whether a change of the store revokes the tokens of a member.
    pub fn is_revoked_by(change: &Change) -> bool {
        let id = |record: &Option<Arc<Resource>>| Some(Self::read(record.as_ref()?)?.token_id);
        id(&change.before).is_some_and(|before| Some(before) != id(&change.after))
    }

    /// Whether tokens with this id were issued to a member that no longer exists.
    pub(super) fn is_revoked(id: &str, data: &dyn Fn(&Key) -> Option<Vec<u8>>) -> bool {
        let Some(key) = Self::key_of_token(id) else { return false };
        let member = data(&key).and_then(|json| serde_json::from_slice::<Self>(&json).ok());
        member.is_none_or(|member| member.token_id != id)
    }
}
