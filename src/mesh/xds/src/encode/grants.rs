//! Encodes the runtime keys of allowed callers as a layer of Envoy's runtime.

use std::sync::Arc;

use envoy_types::pb::envoy::service::runtime::v3::Runtime;

use super::{canonical, encode};
use crate::envoy::{Struct, Value, value::Kind};
use crate::names::GRANTS;
use crate::proxy_config::{ChainGrants, ContentHash, EncodedResource, ResourceType};

fn to_runtime_key(key: &str) -> (String, Value) {
    (key.to_owned(), Value { kind: Some(Kind::NumberValue(100.0)) })
}

/// The runtime layer with the keys of these chains, and with `other_keys`.
pub(crate) fn encode_grants(chains: &[Arc<ChainGrants>], other_keys: &[String]) -> EncodedResource {
    let keys = chains.iter().flat_map(|chain| chain.callers.keys().chain([&chain.chain_key])).chain(other_keys);
    let fields = keys.map(|key| to_runtime_key(key)).collect();
    encode(ResourceType::Runtime, GRANTS, &Runtime { name: GRANTS.to_owned(), layer: Some(Struct { fields }) })
}

/// The layer `grants` with further keys, which replace those of an earlier call. It shares its bytes with other proxies: protobuf merges
/// two messages that follow each other.
pub(crate) fn extend_grants<'a>(grants: &EncodedResource, keys: impl Iterator<Item = &'a String>) -> EncodedResource {
    let layer =
        Some(Struct { fields: keys.map(|key| to_runtime_key(key)).collect() }).filter(|it| !it.fields.is_empty());
    let body = grants.body.with_fields(canonical(&Runtime { layer, ..Runtime::default() }).into());
    EncodedResource {
        ty: grants.ty,
        name: Arc::clone(&grants.name),
        hash: ContentHash::for_resource(grants.ty, &body.bytes()),
        body,
    }
}
