//! A log entry of an ingress replica. An entry has the same JSON encoding on the wire and on disk.

use std::sync::Arc;

use model::{Key, Labels, Meta, Resource, Timestamp, registry};
use serde::{Deserialize, Serialize};
use xds::generators::admin::AdminCerts;
use xds::{ContentHash, IdentitySource, ProxyConfig, ViewSettings};

/// The gRPC method that an ingress replica calls. Requests have the same type as ADS requests, and responses are [`WireEntry`].
pub(crate) const REPLICATE: &str = "/envoy.service.discovery.v3.AggregatedDiscoveryService/ReplicateToIngress";

/// A [`LogEntry`] in a gRPC message.
#[derive(prost::Message)]
pub(crate) struct WireEntry {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) json: Vec<u8>,
}

/// The changes that were committed since the previous entry. The first entry of a stream or of a log file contains all
/// resources.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct LogEntry {
    /// Starts at 1 in each stream and increases, possibly with gaps. Reports refer to entries by this index.
    pub(crate) index: u64,
    /// The revision of the control plane's store.
    pub(crate) revision: u64,
    pub(crate) mesh: Arc<str>,
    pub(crate) settings: Arc<ViewSettings>,
    /// The ingress's own workload identity. Like any other proxy, the ingress gets an identity and an admin certificate.
    pub(crate) identity: Option<IdentityRecord>,
    pub(crate) admin: Option<Arc<AdminCerts>>,
    /// The [`fingerprint`] of the configuration that the replica should generate; `None` if the ingress's Dataplane was
    /// deleted.
    pub(crate) fingerprint: Option<u64>,
    pub(crate) put: Vec<ReplicatedResource>,
    pub(crate) deleted: Vec<ReplicatedKey>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct IdentityRecord {
    pub(crate) mesh_identity: String,
    pub(crate) spiffe_id: String,
    pub(crate) source: IdentitySource,
}

/// Hashes a configuration. Comparing the hashes shows whether an ingress replica, which may run a different release, generates
/// the same configuration as the control plane.
pub(crate) fn fingerprint(config: &ProxyConfig) -> u64 {
    config
        .iter()
        .map(|it| ContentHash::from_content(it.resource.name.as_bytes()).mix(it.version).0)
        .fold(0, u64::wrapping_add)
}

/// Why an entry cannot be applied.
#[derive(Debug, thiserror::Error)]
#[error("cannot read {0}: install the release of the control plane on this machine")]
pub(crate) struct UnreadableEntry(pub(crate) String);

/// Kind and name of a resource in the mesh of the ingress.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ReplicatedKey(String, Arc<str>);

impl ReplicatedKey {
    pub(crate) fn from_key(key: &Key) -> Self {
        Self(key.kind.name.to_owned(), Arc::clone(&key.name))
    }

    pub(crate) fn key(&self, mesh: &str) -> Result<Key, UnreadableEntry> {
        let kind = registry::by_name(&self.0).ok_or_else(|| UnreadableEntry(format!("the kind {}", self.0)))?;
        Ok(Key::new(kind, mesh, &self.1))
    }
}

/// A resource in an entry. Its spec and status are JSON texts.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ReplicatedResource {
    pub(crate) key: ReplicatedKey,
    labels: Labels,
    created: Timestamp,
    spec: String,
    status: Option<String>,
}

impl ReplicatedResource {
    pub(crate) fn from_resource(resource: &Resource) -> Self {
        Self {
            key: ReplicatedKey::from_key(&resource.key),
            labels: resource.meta.labels.clone(),
            created: resource.meta.creation_time,
            spec: resource.spec.json().to_owned(),
            status: resource.status.as_ref().map(|status| status.json().to_owned()),
        }
    }

    pub(crate) fn resource(&self, mesh: &str, version: u64) -> Result<Resource, UnreadableEntry> {
        let key = self.key.key(mesh)?;
        let unreadable = |error| UnreadableEntry(format!("{key} ({error})"));
        let spec = (key.kind.codec.restore)(&self.spec).map_err(unreadable)?;
        let status = self.status.as_deref().map(key.kind.codec.restore_status).transpose().map_err(unreadable)?;
        Ok(Resource {
            key,
            meta: Meta { labels: self.labels.clone(), version, ..Meta::new(self.created) },
            spec,
            status,
        })
    }
}
