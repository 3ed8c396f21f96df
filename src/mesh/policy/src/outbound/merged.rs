//! Merges items of `to`. Each list of items is merged once, for all destinations and all versions of a mesh.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};

use serde_json::Value;

use super::authors;
use super::matches_hash::matches_hash;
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

    pub(super) fn new(strategy: Strategy, origin: Vec<RuleOrigin>) -> Arc<Self> {
        let confs = authors::confs(&origin);
        let conf = Conf::new(merge(strategy, confs.iter().map(AsRef::as_ref)));
        let mut origin_by_matches = BTreeMap::new();
        for (item, conf) in origin.iter().zip(confs).filter(|_| strategy == Strategy::RulesByMatches) {
            for rule in conf.get("rules").and_then(Value::as_array).into_iter().flatten() {
                origin_by_matches.insert(matches_hash(&rule["matches"]), item.clone());
            }
        }
        Arc::new(Self { conf, origin, origin_by_matches, digest: OnceLock::new() })
    }
}

/// Finds the merges of one kind of policy that are in use. It keeps none of them alive.
#[derive(Debug, Default)]
pub(crate) struct SharedMerges(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// By the address of each policy and the index of its item. A merge keeps its policies, so their addresses are not reused.
    by_items: BTreeMap<Vec<(usize, usize)>, Weak<MergedItems>>,
    /// How many were in use at the last cleaning.
    used: usize,
}

impl SharedMerges {
    pub(super) fn get_or_merge(&self, strategy: Strategy, origin: Vec<RuleOrigin>) -> Arc<MergedItems> {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key: Vec<_> = origin.iter().map(|item| (Arc::as_ptr(&item.policy) as usize, item.rule_index)).collect();
        if let Some(merged) = lock().by_items.get(&key).and_then(Weak::upgrade) {
            return merged;
        }
        let merged = MergedItems::new(strategy, origin);
        let mut known = lock();
        known.by_items.insert(key, Arc::downgrade(&merged));
        if known.by_items.len() > 2 * known.used {
            known.by_items.retain(|_, merged| merged.strong_count() > 0);
            known.used = known.by_items.len();
        }
        merged
    }
}
