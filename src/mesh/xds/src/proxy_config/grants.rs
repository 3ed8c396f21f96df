//! The runtime keys that keep the connections of allowed callers open. `split/revocation.rs` has the filter that reads them.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::kinds::matches::Match;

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
