//! Merges items of `to`. Each list of items is merged once, for all destinations and all versions of a mesh.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use serde_json::Value;

use super::authors;
use super::matches_hash::matches_hash;
use super::memo::Memo;
use crate::conf::Conf;
use crate::merge::{Strategy, merge};
use crate::policy::RuleOrigin;

/// The part of a rule that depends only on its items.
#[derive(Debug)]
pub struct MergedItems {
    /// The merged conf.
    pub conf: Conf,
    /// The items it comes from, lowest precedence first.
    pub origin: Vec<RuleOrigin>,
    /// For HTTP routes: by the hash of the matches, the item with the highest precedence that has a rule
    /// with these matches.
    pub origin_by_matches: BTreeMap<String, RuleOrigin>,
    pub(super) digest: OnceLock<u128>,
}

impl MergedItems {
    /// The conf of each item of `origin`, as it was merged.
    pub fn confs(&self) -> Vec<Cow<'_, Value>> {
        authors::confs(&self.origin)
    }

    pub(super) fn new(strategy: Strategy, origin: Vec<RuleOrigin>) -> Self {
        let confs = authors::confs(&origin);
        let conf = Conf::new(merge(strategy, confs.iter().map(AsRef::as_ref)));
        let mut origin_by_matches = BTreeMap::new();
        for (item, conf) in origin.iter().zip(confs).filter(|_| strategy == Strategy::RulesByMatches) {
            for rule in conf.get("rules").and_then(Value::as_array).into_iter().flatten() {
                origin_by_matches.insert(matches_hash(&rule["matches"]), item.clone());
            }
        }
        Self { conf, origin, origin_by_matches, digest: OnceLock::new() }
    }
}

/// The merges of one kind of policy that are in use, by the address of each policy and the index of its item. A merge keeps its
/// policies alive, so their addresses are not reused.
#[derive(Debug, Default)]
pub(crate) struct SharedMerges(Memo<Vec<(usize, usize)>, MergedItems>);

impl SharedMerges {
    pub(crate) fn get_or_merge(&self, strategy: Strategy, origin: Vec<RuleOrigin>) -> Arc<MergedItems> {
        let key = origin.iter().map(|item| (Arc::as_ptr(&item.policy).addr(), item.rule_index)).collect();
        self.0.get_or_make(key, || MergedItems::new(strategy, origin))
    }
}
