//! For which proxy, and by which control plane, a cached configuration was made.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use control_plane_client::bootstrap::Bootstrap;
use control_plane_client::{ControlPlaneAccess, CredentialSources, addresses};
use model::Timestamp;
use model::kinds::dataplane::Dataplane;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::file::{CacheContent, FORMAT_VERSION};
use crate::messages::{SECRETS, identity_expiry};

/// The key of the Dataplane in [`CacheOrigin::settings`].
pub(super) const DATAPLANE_SETTING: &str = "Dataplane";

/// The content of the file besides resources.
#[derive(Serialize, Deserialize)]
pub(super) struct CacheManifest {
    pub(super) origin: CacheOrigin,
    pub(super) bootstrap: Bootstrap,
}

/// The facts that must not change between two starts.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct CacheOrigin {
    /// The settings that the configuration depends on, by their description in the log.
    pub(super) settings: BTreeMap<String, Value>,
    /// The hosts and ports of the control plane. Replicas come and go, so one in common is enough.
    pub(super) addresses: BTreeSet<(String, u16)>,
    /// Its CAs in PEM, of which one in common is enough too.
    pub(super) ca_cert: String,
}

/// Why a cache is ignored.
#[derive(Debug, thiserror::Error)]
pub(super) enum UnusableCache {
    #[error("it is damaged: {0}")]
    Damaged(#[from] std::io::Error),
    #[error(
        "it was written by a newer kuma-dp, in format {0} instead of {FORMAT_VERSION}; install that release to start without a \
         control plane"
    )]
    Newer(u32),
    #[error("it was written for another {0}")]
    Foreign(String),
    #[error("its certificate expired at {0}")]
    Expired(Timestamp),
}

impl CacheOrigin {
    /// Checks that this proxy can start from `content`. Returns the bootstrap, and when the certificate expires.
    pub(super) fn check(
        &self,
        content: &CacheContent,
        now: Timestamp,
    ) -> Result<(Bootstrap, Option<Timestamp>), UnusableCache> {
        if content.version > FORMAT_VERSION {
            return Err(UnusableCache::Newer(content.version));
        }
        let CacheManifest { origin, bootstrap } =
            serde_json::from_slice(&content.manifest).map_err(std::io::Error::from)?;
        let is_same = |what: &str, value: &Value| match origin.settings.get(what) {
            Some(cached) if what == DATAPLANE_SETTING && cached != value => {
                read_without_probes(cached).is_some_and(|cached| Some(cached) == read_without_probes(value))
            }
            cached => cached == Some(value),
        };
        if let Some((what, _)) = self.settings.iter().find(|(what, value)| !is_same(what, value)) {
            return Err(UnusableCache::Foreign(what.clone()));
        }
        let [own, cached] = [self, &origin].map(|it| pem_blocks::read_certificates(&it.ca_cert).unwrap_or_default());
        let has_same_ca = own == cached || own.iter().any(|ca| cached.contains(ca));
        if !has_same_ca || self.addresses.is_disjoint(&origin.addresses) {
            return Err(UnusableCache::Foreign("control plane".to_owned()));
        }
        let secrets = content.types.iter().filter(|it| it.type_url == SECRETS).flat_map(|it| &it.accepted);
        match secrets.filter_map(|secret| identity_expiry(secret)).min() {
            Some(expiry) if expiry <= now => Err(UnusableCache::Expired(expiry)),
            expiry => Ok((bootstrap, expiry)),
        }
    }
}

/// The labels and the spec of a Dataplane in JSON text, without its health checks. These are no part of the configuration, and
/// an upgrade of `kuma-dp` can change them.
fn read_without_probes(text: &Value) -> Option<(Value, Dataplane)> {
    let mut document: Value = serde_json::from_str(text.as_str()?).ok()?;
    let mut dataplane = Dataplane::deserialize(&document).ok()?;
    let networking = dataplane.networking.as_mut()?;
    for inbound in &mut networking.inbound {
        inbound.service_probe = None;
        inbound.roles.clear();
    }
    networking.transparent_proxying.get_or_insert_default().state = None;
    Some((document["labels"].take(), dataplane))
}

/// Addresses and CAs change while the proxy runs.
pub(super) struct OriginSource {
    pub(super) settings: BTreeMap<String, Value>,
    pub(super) control_plane: ControlPlaneAccess,
    pub(super) credentials: CredentialSources,
}

impl OriginSource {
    pub(super) async fn read(&self) -> Result<CacheOrigin> {
        let addresses = addresses(&self.control_plane)?.hosts().map(|(host, port)| (host.to_owned(), port)).collect();
        Ok(CacheOrigin { settings: self.settings.clone(), addresses, ca_cert: self.credentials.ca_cert().await? })
    }
}
