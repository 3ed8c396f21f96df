//! The runtime keys that keep the connections of allowed callers open. `split/revocation.rs` has the filter that reads them.

use std::collections::BTreeMap;
use std::sync::Arc;

use envoy_types::pb::envoy::service::runtime::v3::Runtime;
use model::kinds::matches::Match;

use super::{EncodedResource, ResourceType};
use crate::encode::encode;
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

/// The runtime layer with the keys of these chains, and with `further` ones.
pub(crate) fn encode_grants<'a>(
    chains: &'a [Arc<ChainGrants>],
    further: impl IntoIterator<Item = &'a String>,
) -> EncodedResource {
    let keys = chains.iter().flat_map(|chain| chain.callers.keys().chain([&chain.chain_key])).chain(further);
    let fields = keys.map(|key| (key.clone(), Value { kind: Some(Kind::NumberValue(100.0)) })).collect();
    encode(ResourceType::Runtime, GRANTS, &Runtime { name: GRANTS.to_owned(), layer: Some(Struct { fields }) })
}
