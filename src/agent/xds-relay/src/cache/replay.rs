//! Answers the subscriptions of a starting Envoy from the cache. It does no I/O.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::file::TypeResources;
use crate::messages::{DiscoveryRequest, DiscoveryResponse, ResourceId};

/// The server side of one delta stream.
#[derive(Clone)]
pub(crate) struct CacheReplay {
    types: BTreeMap<String, TypeReplay>,
    last_nonce: u64,
}

#[derive(Clone, Default)]
struct TypeReplay {
    accepted: BTreeMap<String, Bytes>,
    unconfirmed: BTreeMap<String, Bytes>,
    is_open: bool,
}

impl CacheReplay {
    pub(super) fn new(types: Vec<TypeResources>) -> Self {
        let by_name = |all: Vec<Bytes>| all.into_iter().map(|it| (ResourceId::read(&it).name, it)).collect();
        let index = |TypeResources { type_url, accepted, unconfirmed }| {
            (type_url, TypeReplay { accepted: by_name(accepted), unconfirmed: by_name(unconfirmed), is_open: false })
        };
        Self { types: types.into_iter().map(index).collect(), last_nonce: 0 }
    }

    /// The responses to a request. Unconfirmed resources follow the accepted ones, so Envoy applies the same of them as before.
    pub(crate) fn answer(&mut self, request: &DiscoveryRequest) -> Vec<DiscoveryResponse> {
        let cached = self.types.entry(request.type_url.clone()).or_default();
        let names = &request.subscribe;
        if std::mem::replace(&mut cached.is_open, true) && names.is_empty() {
            return Vec::new();
        }
        let select = |all: &BTreeMap<String, Bytes>| -> Vec<Bytes> {
            if names.is_empty() {
                return all.values().cloned().collect();
            }
            names.iter().filter_map(|name| all.get(name)).cloned().collect()
        };
        let mut batches = vec![select(&cached.accepted), select(&cached.unconfirmed)];
        batches.retain(|batch| !batch.is_empty());
        if batches.is_empty() {
            batches.push(Vec::new());
        }
        // Envoy would wait for these.
        let is_unknown =
            |name: &&String| !cached.accepted.contains_key(*name) && !cached.unconfirmed.contains_key(*name);
        let mut removed: Vec<_> = names.iter().filter(is_unknown).cloned().collect();
        let respond = |resources| {
            self.last_nonce += 1;
            let type_url = request.type_url.clone();
            let nonce = format!("cache-{}", self.last_nonce);
            DiscoveryResponse {
                resources,
                type_url,
                nonce,
                removed: std::mem::take(&mut removed),
                ..Default::default()
            }
        };
        batches.into_iter().map(respond).collect()
    }
}
