//! Label selectors of destinations, identities and hostname generators.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::meta::Labels;

/// `matchLabels`: every pair must be present and equal; none at all matches everything.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LabelSelector {
    /// The labels that a resource must all have. `{}` selects all resources.
    pub match_labels: Option<Labels>,
}

impl LabelSelector {
    /// Whether `labels` have all pairs.
    pub fn matches(&self, labels: &Labels) -> bool {
        self.match_labels.iter().flatten().all(|(key, value)| labels.get(key) == Some(value))
    }

    /// The number of pairs; the more, the more specific.
    pub fn len(&self) -> usize {
        self.match_labels.as_ref().map_or(0, Labels::len)
    }

    /// Whether there are no pairs, so that it matches everything.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}
