//! The runtime keys that keep the connections of allowed callers open. `split/revocation.rs` has the filter that reads them.

use std::collections::BTreeMap;
use std::sync::Arc;

use envoy_types::pb::envoy::service::runtime::v3::Runtime;
use model::kinds::matches::Match;

use super::{EncodedResource, ResourceType};
use crate::encode::{canonical, encode, hash};
use crate::envoy::{Struct, Value, value::Kind};
use crate::names::GRANTS;

/// The callers that one filter chain allows.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ChainGrants {
    pub(crate) listener: Arc<str>,
    /// The key that exists as long as the chain does.
    pub(crate) chain_key: String,
    pub(crate) is_http: bool,
    /// By their keys.
    pub(crate) callers: BTreeMap<String, Match>,
}

fn to_runtime_key(key: &str) -> (String, Value) {
    (key.to_owned(), Value { kind: Some(Kind::NumberValue(100.0)) })
}

/// The runtime layer with the keys of these chains, and with `other_keys`.
pub(crate) fn encode_grants(chains: &[Arc<ChainGrants>], other_keys: &[String]) -> EncodedResource {
    let keys = chains.iter().flat_map(|chain| chain.callers.keys().chain([&chain.chain_key])).chain(other_keys);
    let fields = keys.map(|key| to_runtime_key(key)).collect();
    encode(ResourceType::Runtime, GRANTS, &Runtime { name: GRANTS.to_owned(), layer: Some(Struct { fields }) })
}

/// That layer with further keys, which replace those of an earlier call. It shares its bytes with other proxies: protobuf merges
/// two messages that follow each other.
pub(crate) fn extend_grants<'a>(grants: &EncodedResource, keys: impl Iterator<Item = &'a String>) -> EncodedResource {
    let layer =
        Some(Struct { fields: keys.map(|key| to_runtime_key(key)).collect() }).filter(|it| !it.fields.is_empty());
    let body = grants.body.with_fields(canonical(&Runtime { layer, ..Runtime::default() }).into());
    EncodedResource { ty: grants.ty, name: Arc::clone(&grants.name), hash: hash(grants.ty, &body.bytes()), body }
}
