//! `GET /_search`: what a text refers to.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::UnreachablePeer;

/// What a text refers to.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SearchResults {
    /// The best first, and at most 20 for each term.
    pub items: Vec<SearchHit>,
    /// Whether hits or terms were left out.
    pub more: bool,
    /// Zones whose virtual addresses, hostnames and identities were not searched.
    pub unknown: Vec<UnreachablePeer>,
}

/// What a part of the text is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SearchHit {
    /// The part of the text.
    pub term: String,
    /// What it is, in words.
    pub meaning: String,
    /// The resource that it belongs to; null for Envoy's own terms.
    pub resource: Option<SearchedResource>,
    /// Lower is better.
    pub rank: u8,
}

/// A resource that a search found.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SearchedResource {
    /// Its kind.
    #[serde(rename = "type")]
    pub kind: String,
    /// Empty for kinds of global scope.
    pub mesh: String,
    /// The name under which the asked control plane stores it.
    pub name: String,
    /// `name[.namespace]`, as its author wrote it.
    pub display_name: String,
    /// Empty if it belongs to no zone.
    pub zone: String,
}
