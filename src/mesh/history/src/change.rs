//! One write in full: both versions, their difference, and the way back to each.

use answers::preview::{Excerpt, FieldChange};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use store::State;

use super::record::{HistoryEntry, Versions, differences};
use super::retention::readable;
use super::rollback::Rollback;
use super::version::KeptVersion;
use crate::settings::ApiState;

/// One write of a user, with the versions of its resource.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct HistoryChange {
    pub(super) entry: HistoryEntry,
    /// The resource before the write, as in the body of `PUT`; absent if it was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    before: Option<Value>,
    /// The resource after the write; absent if it was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    after: Option<Value>,
    /// The fields that an update changed.
    differences: Excerpt<FieldChange>,
    /// Why the versions are missing or incomplete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    withheld: Option<String>,
    /// Whether the resource is still as this write left it.
    current: bool,
    /// The way back to `before`.
    undo: Rollback,
    /// The way back to `after`.
    restore: Rollback,
}

impl HistoryChange {
    /// A write that a user made at this control plane; `None` if the revision has no record.
    pub(crate) fn find(api: &ApiState, state: &State, revision: u64) -> Option<Self> {
        let records = readable(&*api.store, state);
        let position = records.iter().position(|record| record.entry.revision == revision)?;
        let entry = records[position].entry.clone();
        let versions: Versions = serde_json::from_str(records[position].versions).ok()?;
        let key = entry.resource.key()?;
        let is_last = records[..position].iter().all(|newer| newer.entry.resource != entry.resource);
        let [before, after] = versions.each_ref().map(|version| version.as_ref().map(|it| it.document(&key)));
        let [undo, restore] = versions.each_ref().map(|version| Rollback::to(api, state, &key, version.as_ref()));
        Some(Self {
            entry,
            before,
            after,
            differences: Excerpt::of(differences(&key, &versions)),
            withheld: versions.iter().flatten().find_map(|version| version.omission).map(|why| why.to_string()),
            current: is_last && state.get(&key).map(|stored| KeptVersion::of(stored)) == versions[1],
            undo,
            restore,
        })
    }

    pub(super) fn refuse_rollback(&mut self, why: &str) {
        (self.undo, self.restore) = (Rollback::refused(why), Rollback::refused(why));
    }

    /// Removes the content of the resource.
    pub(super) fn withhold(&mut self, why: &str) {
        (self.before, self.after, self.differences) = (None, None, Excerpt::of([]));
        self.withheld = Some(why.to_owned());
        self.refuse_rollback(why);
    }
}
